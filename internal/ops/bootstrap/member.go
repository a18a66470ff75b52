package bootstrap

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/units/systemd"
)

// intent gets this machine the permission to start a member: to create the cluster, or to take
// the place that the cluster has added for it.
func (r *run) intent(ctx context.Context) (string, error) {
	if r.cfg.Rejoin {
		return r.rejoin(ctx)
	}
	own, err := readLocalState(r.cfg.Layout, r.cluster)
	if err != nil {
		return "", err
	}
	if own.Phase == rendezvous.Member {
		return r.resume(ctx, own)
	}
	if r.standsBy() { // the cluster exists, and its agent is at the rendezvous
		return r.joinOrStandBy(ctx)
	}
	n, err := r.agree(ctx)
	if err != nil {
		return "", err
	}
	switch n.Do {
	case Create:
		if err := r.createCluster(); err != nil {
			return "", err
		}
		r.enterPhase(rendezvous.Member)
		return "this machine creates the cluster: " + n.Why, nil
	case Join:
		return r.joinOrStandBy(ctx)
	default:
		return "", fmt.Errorf("this machine is not a member, but was told to %s", n.Do)
	}
}

// rejoin replaces this machine's member. The cluster may be another one than before, so its
// generation is recorded.
func (r *run) rejoin(ctx context.Context) (string, error) {
	note, err := r.joinOrStandBy(ctx)
	if err != nil || r.result.Spare {
		return note, err
	}
	return note, r.recordGeneration(ctx)
}

// joinOrStandBy makes this machine a member, or a spare if all member slots are taken.
func (r *run) joinOrStandBy(ctx context.Context) (string, error) {
	note, err := r.join(ctx)
	if err == nil && !r.result.Spare {
		r.enterPhase(rendezvous.Member)
		r.journal.Spare = nil
	}
	return note, err
}

// createCluster writes the permission to start the first member of a new cluster. The cluster's
// token is unique, so that no member of an earlier cluster with the same name can join.
func (r *run) createCluster() error {
	self := etcddata.Peer{Name: r.self.Name, URL: r.self.EtcdPeerURL()}
	in := etcddata.NewIntent(r.cluster.Name, r.self.Name, []etcddata.Peer{self})
	in.Token = r.cluster.Name + "-" + strings.ToLower(rand.Text()[:10])
	return etcddata.WriteIntent(r.cfg.Layout.State(), r.cfg.Layout.EtcdData(), in)
}

// resume is for a machine that already has its permission. It checks whether the cluster still
// lists its member, if anybody responds.
func (r *run) resume(ctx context.Context, own localState) (string, error) {
	if own.HasIntent && own.Intent.Action == etcddata.Create && own.Intent.State == etcddata.Pending {
		return "this machine creates the cluster, as decided earlier", nil
	}
	known, err := r.isMember(ctx, own)
	switch {
	case exitcode.Of(err) == exitcode.Refused: // this disk is a copy
		return "", err
	case errors.Is(err, etcdadmin.ErrUnreachable) && !own.Lost():
		return "this machine is a member", nil // according to its own data, and nobody contradicts
	case err != nil && !own.Lost():
		return "", err
	case !known && own.HasData:
		return "", exitcode.Errorf(exitcode.Refused, "the cluster has removed this machine's member (%s), and it cannot return", own.Intent.MemberID).
			WithHint("hactl reset on this machine, then hactl join, makes it a new master")
	case !known || own.Lost():
		return r.join(ctx) // its member or its data is gone
	}
	return "this machine is a member", nil
}

// isMember reports whether the cluster lists this machine's member. It refuses a copy of a running
// master.
func (r *run) isMember(ctx context.Context, own localState) (bool, error) {
	admin, err := r.admin()
	if err != nil {
		return false, err
	}
	ms, err := admin.Members(ctx)
	if err != nil {
		return false, err
	}
	if i := slices.IndexFunc(ms, func(m etcdadmin.MemberStatus) bool { return m.IDText != "" && m.IDText == own.Intent.MemberID }); i >= 0 {
		if at, err := r.checkOriginal(ms[i]); at == elsewhere {
			return true, err
		}
	}
	return listsMember(ms, own), nil
}

// listsMember reports whether ms has the member of own. It returns true if no member of the same
// cluster has answered.
func listsMember(ms []etcdadmin.MemberStatus, own localState) bool {
	if own.Intent.MemberID == "" {
		return true
	}
	listed := false
	for _, m := range ms {
		if m.IDText == own.Intent.MemberID {
			return true
		}
		// Only members of the same cluster can tell.
		listed = listed || m.IDText != "" && m.ClusterID == own.Intent.ClusterID
	}
	return !listed
}

// join gets this machine a slot as a learner. A cluster can only have one learner at a time, so
// this may have to wait for other machines.
func (r *run) join(ctx context.Context) (string, error) {
	admin, err := r.admin()
	if err != nil {
		return "", err
	}
	for {
		note, err := r.takeSlot(ctx, admin)
		if err == nil {
			return note, nil
		}
		if errors.Is(err, errNoSlot) {
			return r.standBy(ctx)
		}
		var final *exitcode.Error
		if errors.As(err, &final) {
			return "", err
		}
		r.SayWaiting(why(err))
		if !sleep.For(ctx, pauseTime) {
			return "", waitError(ctx, err)
		}
	}
}

// why returns the reason to wait in words that stay the same from one attempt to the next.
func why(err error) string {
	if errors.Is(err, etcdadmin.ErrUnreachable) {
		return "no etcd member of the cluster responds yet"
	}
	return err.Error()
}

// waitError is the error of a wait for etcd that ended with ctx: etcd's refusal, if that was the
// reason, or else timedOut.
func waitError(ctx context.Context, err error) error {
	var refused *etcdadmin.RefusedError
	if errors.As(err, &refused) && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("%s", refused.Safe)
	}
	return timedOut(ctx, err.Error(), "hactl status on a running master")
}

// takeSlot tries to join once. An *exitcode.Error is final; the causes of other errors may pass.
func (r *run) takeSlot(ctx context.Context, admin *etcdadmin.Admin) (string, error) {
	ms, err := admin.Members(ctx)
	if err != nil {
		return "", err
	}
	if err := duplicate(ms, r.self.Name, r.self.EtcdPeerURL()); err != nil {
		return "", err
	}
	_, err = etcddata.ReadIntent(r.cfg.Layout.State())
	wasMember := err == nil
	switch {
	case r.cfg.InPlaceOf != "":
		return r.takeOver(ctx, admin)
	case hasSlot(ms, r.cluster, r.self, wasMember):
	case wasMember:
		return "", exitcode.Errorf(exitcode.Refused, "a spare has replaced %s", r.self.Name).WithHint("hactl reset, then hactl join, makes this machine a spare")
	default:
		return "", errNoSlot
	}
	steps, err := etcdadmin.MakeRoom(ms, etcdconf.Peers(r.cluster))
	if err != nil {
		return "", err
	}
	var removed []string
	for _, s := range steps {
		r.Say("%s", s)
		if _, err := admin.Do(ctx, s); err != nil {
			return "", err
		}
		removed = append(removed, s.Peer.Name)
	}
	cfg, err := etcdconf.FromConfig(r.cluster, r.cfg.Layout, r.self.Name)
	if err != nil {
		return "", err
	}
	done, err := admin.Replace(ctx, cfg)
	if _, missing := os.Stat(done.Aside); missing == nil { // even if the attempt failed afterwards
		r.Say("the old data is kept in %s", done.Aside)
	}
	if err != nil {
		return "", err
	}
	note := "this machine joins the cluster as a learner"
	if slices.ContainsFunc(done.Steps, func(s etcdadmin.Step) bool { return s.Kind == etcdadmin.Remove }) {
		note += ", and replaces the member of the same name, whose data is lost"
	}
	if len(removed) > 0 {
		note += "; removed before, since dead and not in the configuration: " + list(removed)
	}
	return note, nil
}

// duplicate refuses a machine whose name or address belongs to a member that answers, which must
// be another machine.
func duplicate(ms []etcdadmin.MemberStatus, name, peerURL string) error {
	for _, m := range ms {
		if m.IDText == "" || !m.Reachable || m.Name == "" {
			continue
		}
		if m.Name == name || slices.Contains(m.PeerURLs, peerURL) {
			return exitcode.Errorf(exitcode.Refused, "another machine is already the member %s at %s, and responds", m.Name, strings.Join(m.PeerURLs, ", ")).
				WithHint("give this machine its own name and address in cluster.yaml; to replace the other one, stop it first")
		}
	}
	return nil
}

// etcd starts the member and waits until it is active.
func (r *run) etcd(ctx context.Context) (string, error) {
	if r.cluster.HasSpares() { // until now only the agent would have started at boot
		want, _, err := r.unitFiles(ctx)
		if err == nil {
			err = r.cfg.Host.Install(ctx, want)
		}
		if err != nil {
			return "", err
		}
	}
	if err := r.cfg.Host.Enable(ctx, r.order...); err != nil {
		return "", err
	}
	finishAnnouncing := r.announceAddress(ctx)
	err := r.bringUp(ctx, systemd.FileName(master.Etcd))
	return "", errors.Join(err, finishAnnouncing(err == nil))
}

// vote waits until the member is a voter. The voters' agents also promote learners; it does not
// matter who is first.
func (r *run) vote(ctx context.Context) (string, error) {
	admin, err := r.admin()
	if err != nil {
		return "", err
	}
	own, err := readLocalState(r.cfg.Layout, r.cluster)
	if err != nil {
		return "", err
	}
	for {
		m, err := admin.Member(ctx, own.Intent.MemberID)
		if err == nil {
			if m.Role == etcdadmin.Voter || m.Role == etcdadmin.Leader {
				return fmt.Sprintf("member %s is a voter", m.IDText), nil
			}
			err = fmt.Errorf("the role of member %s is not known yet", m.IDText)
			if m.Role == etcdadmin.Learner {
				r.SayWaiting("the member is fetching the data, then it becomes a voter")
				step := etcdadmin.Step{Kind: etcdadmin.Promote, Peer: etcddata.Peer{Name: r.self.Name, URL: r.self.EtcdPeerURL()}, ID: m.IDText, Why: "it has caught up"}
				if _, err = admin.Do(ctx, step); err == nil {
					continue
				}
			}
		}
		r.cfg.Logger.Debug("the member does not vote yet", "err", err)
		if !sleep.For(ctx, pauseTime) {
			return "", waitError(ctx, err)
		}
	}
}
