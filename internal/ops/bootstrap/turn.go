package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/restartlock"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units/systemd"
)

// askQuorum is how long etcd may take to show that it has a quorum.
const askQuorum = 5 * time.Second

// turn waits until this machine may restart a unit on which the whole cluster depends: no other
// master restarts one at the same time, and the others can serve without ours. The same command
// often runs on all masters at once. release ends the turn.
func (r *run) turn(ctx context.Context, name string) (release func(), err error) {
	var wait func(context.Context) (string, error) // returns why the unit may not be restarted now
	switch name {
	case systemd.FileName(master.Etcd):
		wait = r.othersAreAQuorum
	case systemd.FileName(master.APIServer):
		wait = r.reported(whyAPIServerNeeded)
	case Socket, systemd.FileName(master.Balancer):
		wait = r.reported(whyFrontDoorNeeded)
	default:
		return func() {}, nil
	}
	client, err := r.etcdClient()
	if err != nil {
		return nil, err
	}
	lock, err := r.lock(ctx, client, name)
	if err != nil {
		return nil, errors.Join(err, client.Close())
	}
	release = func() {
		if lock != nil {
			lock.Release()
		}
		_ = client.Close()
	}
	for lock != nil {
		why, err := wait(ctx)
		if err == nil && why == "" {
			break
		}
		if err != nil {
			why = err.Error()
		}
		r.SayWaiting("the restart of " + name + " waits: " + why)
		if !pause(ctx) {
			release()
			return nil, timedOut(ctx, why, "hactl status shows what is wrong")
		}
	}
	return release, nil
}

// lock returns nil without an error if etcd has no quorum: then nobody can be asked, and a
// restart makes nothing worse.
func (r *run) lock(ctx context.Context, client *clientv3.Client, name string) (*restartlock.Lock, error) {
	asked, cancel := context.WithTimeout(ctx, askQuorum)
	defer cancel()
	if _, err := client.Get(asked, restartlock.Key, clientv3.WithCountOnly()); err != nil {
		if ctx.Err() != nil {
			return nil, timedOut(ctx, "etcd does not say whose turn it is to restart", "hactl status")
		}
		r.Say("%s is restarted without asking the others: etcd has no quorum", name)
		return nil, nil //nolint:nilnil // said above
	}
	what := "this master's turn to restart " + name
	if holder := restartlock.Holder(asked, client); holder != "" {
		what += "; now it is " + holder + "'s"
	}
	r.SayWaiting(what)
	lock, err := restartlock.Wait(ctx, client)
	if err != nil && ctx.Err() != nil {
		return nil, timedOut(ctx, "another master is restarting a unit", "")
	}
	if err == nil {
		lock.SetHolder(ctx, r.self.Name)
	}
	return lock, err
}

func (r *run) othersAreAQuorum(ctx context.Context) (string, error) {
	admin, err := r.admin()
	if err != nil {
		return "", err
	}
	ms, err := admin.Members(ctx)
	if err != nil {
		return "", err
	}
	own, err := readLocalState(r.cfg.Layout, r.cluster)
	if err != nil {
		return "", err
	}
	return whyMemberNeeded(ms, own.Intent.MemberID), nil
}

// whyMemberNeeded says why the member with the given id may not be restarted now; empty: it may. If
// no other voter is down, waiting would not help: a cluster of one or two members always loses its
// quorum. And a member that is down itself can be restarted at any time.
func whyMemberNeeded(ms []etcdadmin.MemberStatus, id string) string {
	voters, healthy, unhealthy := 0, 0, ""
	for _, m := range ms {
		if m.IDText == "" || m.Unlisted || m.Role == etcdadmin.Learner {
			continue
		}
		voters++
		switch {
		case m.IDText == id && (!m.Reachable || m.LeaderID == ""):
			return ""
		case m.IDText == id:
		case m.Reachable && m.LeaderID != "":
			healthy++
		default:
			unhealthy = m.Name
		}
	}
	if unhealthy == "" || healthy >= voters/2+1 {
		return ""
	}
	return fmt.Sprintf("etcd would have no quorum meanwhile: %s is down or has no leader", unhealthy)
}

// reported returns a func that gets the cluster's status, and uses which to find out why this
// master may not be without a unit now.
func (r *run) reported(which func(*status.Report, string) string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		report, err := r.cfg.Report(ctx, r.cluster)
		if err != nil {
			return "", err
		}
		return which(report, r.self.Name), nil
	}
}

// whyAPIServerNeeded says why the API server of self may not be restarted now; empty: it may,
// because another one serves, it does not serve itself, or there is only one.
func whyAPIServerNeeded(report *status.Report, self string) string {
	serving := map[string]bool{}
	for _, a := range report.APIServers {
		serving[a.Master] = a.Ready == status.Yes
	}
	if !isLast(expected(serving, report.Etcd), self) {
		return ""
	}
	return "no other API server is ready"
}

// whyFrontDoorNeeded is whyAPIServerNeeded for balancers.
func whyFrontDoorNeeded(report *status.Report, self string) string {
	serving := map[string]bool{}
	for _, b := range report.Balancers {
		serving[b.Name] = b.Serving == status.Yes
	}
	if !isLast(expected(serving, report.Etcd), self) {
		return ""
	}
	return "no other front door serves"
}

// expected returns serving without the machines for which nobody should wait: those that do not serve
// and have no member, such as spares, and masters that are lost or have not joined.
func expected(serving map[string]bool, etcd status.Etcd) map[string]bool {
	if etcd.Membership == status.Yes {
		maps.DeleteFunc(serving, func(name string, serves bool) bool {
			return !serves && !slices.ContainsFunc(etcd.Members, func(m status.Member) bool { return m.Name == name })
		})
	}
	return serving
}

// isLast reports whether self serves and, of several machines, is the only one that does.
func isLast(serving map[string]bool, self string) bool {
	if !serving[self] || len(serving) == 1 {
		return false
	}
	for name, serves := range serving {
		if serves && name != self {
			return false
		}
	}
	return true
}
