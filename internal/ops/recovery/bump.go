package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/steps"
)

// controlTimeout is how long an agent may take to stop or start its member.
const controlTimeout = 30 * time.Second

// Bump raises the revision of a running cluster as a restore does, so that every watcher lists again. etcd can only
// do that offline. So this master becomes the leader, the other members stop, and it recovers the cluster from its own
// data. If several masters call Bump at the same time, one does that, and the others return once they have joined it.
func Bump(ctx context.Context, cfg Config) error {
	cfg.BackupWait = 0 // the API is down meanwhile, and every master keeps its old data
	r, err := newRun(cfg)
	if err != nil {
		return err
	}
	finished, err := r.resumeBump(ctx)
	if finished || err != nil {
		return err
	}
	own, err := etcddata.ReadGeneration(r.Layout.State())
	if err != nil {
		return refused("%s has no etcd member: %v", r.Self, err).WithHint("hactl recover --bump-revision, on another master")
	}
	r.continues, r.seen = own.ClusterID, max(r.seen, etcdrestore.HighestAside(r.etcd.DataDir))
	var said string
	err = steps.Wait{
		Every: joinedEvery,
		Ended: steps.TimedOut("gave up waiting", "hactl status"),
		Say: func(why string) {
			if why != said {
				r.Say("waiting to bump etcd's revision: %s", why)
			}
			said = why
		},
	}.Until(ctx, r.tryBump)
	if err == nil {
		return nil
	}
	hint := "hactl recover --bump-revision" + r.Layout.RootFlag()
	if first := exitcode.HintOf(err); first != "" {
		hint = first + "; then " + hint
	}
	return exitcode.Errorf(exitcode.Of(err), "bump etcd's revision: %w", err).WithHint("%s", hint)
}

// tryBump stops nothing unless this master has reserved all members that answer, and leads them.
func (r *run) tryBump(ctx context.Context) (waits string, _ error) {
	ms, err := Survey(ctx, r.Cluster, r.Layout, r.Locals)
	if err != nil {
		return "", err
	}
	self, others := split(ms, r.Self)
	switch {
	case etcddata.Rejoining(r.Layout.State()) != "":
		return r.Self + " is joining the others", nil
	case self.ClusterID != r.continues:
		return "", nil // another master has done it
	case !oneHistory(ms):
		return "the masters are not all in one cluster", nil
	case 1+len(others) < majority.Of(len(self.Voters)):
		return "most masters do not answer", nil
	}
	err = r.lead(ctx, ms)
	if answer, ok := errors.AsType[*api.Error](err); ok && answer.Code == http.StatusNotFound {
		return "", refused("an agent is of an older release: %v", err).WithHint("upgrade hactl on all masters")
	}
	if err != nil {
		return err.Error(), nil //nolint:nilerr // nothing has been stopped yet
	}
	return "", r.bump(ctx, others)
}

// lead reserves the members, starts those that an interrupted Bump has left stopped, and makes this master's the leader.
func (r *run) lead(ctx context.Context, ms []Master) error {
	_, all := split(ms, "")
	slices.SortFunc(all, func(a, b Master) int { return cmp.Compare(a.Name, b.Name) })
	for _, m := range all { // in the same order on all masters, so that they cannot block each other
		if err := r.control(ctx, api.ReserveMember, []Master{m}); err != nil {
			return err
		}
	}
	if err := r.control(ctx, api.StartMember, all); err != nil {
		return err
	}
	conf, err := connect.EtcdTLS(r.Layout)
	if err != nil {
		return err
	}
	_, err = etcdadmin.New(etcdadmin.Config{Endpoints: r.Cluster.EtcdClientURLs(), TLS: conf}).MoveLeader(ctx, r.Self)
	return err
}

// bump starts the others again if it fails before this master's data is replaced.
func (r *run) bump(ctx context.Context, others []Master) error {
	unlock, err := steps.Lock(r.Layout.State())
	if err != nil {
		return err
	}
	defer unlock()
	r.reserved = others
	stop := r.keepReserved(ctx)
	defer stop()
	r.Say("bumping etcd's revision, so that all watchers list again; the API is down meanwhile")
	err = r.control(ctx, api.StopMember, others)
	if err == nil {
		_, err = r.recover(ctx)
	}
	if err != nil && r.done.Aside == "" {
		err = errors.Join(err, r.control(context.WithoutCancel(ctx), api.StartMember, others))
	}
	if err != nil {
		return err
	}
	return r.finishBump(ctx, others)
}

// finishBump makes the others join this master.
func (r *run) finishBump(ctx context.Context, others []Master) error {
	if _, err := rejoin(ctx, r.Config, others, []string{r.Self}); err != nil {
		return err
	}
	return os.Remove(journalFile(r.Layout))
}

// keepReserved renews the reservations until stop is called. checkMayBump notices if one is lost.
func (r *run) keepReserved(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for sleep.For(ctx, api.ReservedFor/6) {
			_ = r.control(ctx, api.ReserveMember, r.reserved)
		}
	})
	return func() { cancel(); renewing.Wait() }
}

// checkMayBump is checkHasAllWrites for the members that no other master can start meanwhile.
func (r *run) checkMayBump(ctx context.Context) error {
	var ms []Master
	counted := append(names(r.reserved), r.Self)
	err := steps.Wait{Every: servesEvery, Patience: controlTimeout}.Until(ctx, func(ctx context.Context) (_ string, err error) {
		ms, err = Survey(ctx, r.Cluster, r.Layout, r.Locals)
		ms = slices.DeleteFunc(ms, func(m Master) bool { return !slices.Contains(counted, m.Name) })
		if i := slices.IndexFunc(ms, func(m Master) bool { return m.Error != "" }); i >= 0 {
			return fmt.Sprintf("ask %s how its log ends: %s", ms[i].Name, ms[i].Error), nil
		}
		return "", err
	})
	if err := cmp.Or(err, checkHasAllWrites(ms, r.Self)); err != nil {
		return err
	}
	return r.control(ctx, api.ReserveMember, r.reserved)
}

// control sends an order to the agents of ms, all at the same time.
func (r *run) control(ctx context.Context, action api.MemberAction, ms []Master) error {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	var all errgroup.Group
	for _, m := range ms {
		to, _ := r.Cluster.MasterByName(m.Name)
		all.Go(func() error {
			if err := api.ControlMember(ctx, r.Cluster, r.Layout, to, api.Control{MemberID: m.MemberID, Action: action, By: r.Self}); err != nil {
				return fmt.Errorf("%s etcd on %s: %w", action, m.Name, err)
			}
			return nil
		})
	}
	return all.Wait()
}

// split returns the master called name, and the others that are known to have data.
func split(ms []Master, name string) (self Master, others []Master) {
	for _, m := range ms {
		if m.Name == name {
			self = m
		} else if hasData(m) {
			others = append(others, m)
		}
	}
	return self, others
}

// oneHistory reports whether no master is known to have data that the others' does not continue.
func oneHistory(ms []Master) bool {
	_, all := split(ms, "")
	return !slices.ContainsFunc(all, func(m Master) bool { return m.Diverged != "" || m.ClusterID != all[0].ClusterID })
}

// checkHasAllWrites applies Raft's rule for elections: the master called name has every acknowledged write if it is a
// majority together with the stopped voters whose logs are no newer. The rest can acknowledge no more without it.
func checkHasAllWrites(ms []Master, name string) error {
	self, others := split(ms, name)
	votes := 1
	for _, m := range others {
		stopped := m.Error == "" && m.Revision == 0
		if stopped && slices.Contains(self.Voters, m.MemberID) && !m.Newer(self.DataStatus) {
			votes++
		}
	}
	if !slices.Contains(self.Voters, self.MemberID) || votes < majority.Of(len(self.Voters)) {
		return refused("%s may lack acknowledged writes, because other members run, are silent, or have newer logs", name).WithHint("hactl status")
	}
	return nil
}
