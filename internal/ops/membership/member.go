package membership

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/unitwatch"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Rejoin replaces this machine's member. The cluster may be another one than before, so its
// generation is recorded.
func (c *Candidate) Rejoin(ctx context.Context) (string, error) {
	note, err := c.JoinOrStandBy(ctx)
	if err != nil || c.Result.Spare {
		return note, err
	}
	return note, c.recordGeneration(ctx)
}

// recordGeneration records which cluster this machine has joined, so that a later run knows it even
// before the member has started.
func (c *Candidate) recordGeneration(ctx context.Context) error {
	client, err := c.EtcdClient()
	if err != nil {
		return err
	}
	defer client.Close()
	g, err := etcdadmin.GenerationOf(ctx, client)
	if err != nil {
		return err
	}
	return g.Save(c.Layout.State())
}

// AwaitCluster waits until a member of the cluster responds.
func (c *Candidate) AwaitCluster(ctx context.Context) error {
	admin, err := c.Admin()
	if err != nil {
		return err
	}
	return steps.Wait{Every: pauseTime, Ended: waitError}.Retry(ctx, func(ctx context.Context) error {
		_, err := admin.Members(ctx)
		if err != nil {
			c.SayWaiting(why(err))
		}
		return err
	})
}

// JoinOrStandBy makes this machine a member, or a spare if all member slots are taken.
func (c *Candidate) JoinOrStandBy(ctx context.Context) (string, error) {
	note, err := c.join(ctx)
	if err == nil && !c.Result.Spare {
		c.enterPhase(rendezvous.Member)
		c.Journal.Spare = nil
	}
	return note, err
}

// Create writes the permission to start the first member of a new cluster. The cluster's
// token is unique, so that no member of an earlier cluster with the same name can join.
func (c *Candidate) Create() error {
	self := etcddata.Peer{Name: c.Self.Name, URL: c.Self.EtcdPeerURL()}
	in := etcddata.NewIntent(c.Cluster.Name, c.Self.Name, []etcddata.Peer{self})
	in.Token = c.Cluster.Name + "-" + strings.ToLower(rand.Text()[:10])
	if err := etcddata.WriteIntent(c.Layout.State(), c.Layout.EtcdData(), in); err != nil {
		return err
	}
	c.Created()
	return nil
}

// Created tells the other machines that this one has created the cluster.
func (c *Candidate) Created() { c.enterPhase(rendezvous.Member) }

// Resume is for a machine that already has its permission. It checks whether the cluster still
// lists its member, if anybody responds.
func (c *Candidate) Resume(ctx context.Context, own local.State) (string, error) {
	if own.HasIntent && own.Intent.Action == etcddata.Create && own.Intent.State == etcddata.Pending {
		return "this machine creates the cluster, as decided earlier", nil
	}
	if c.missedBump(ctx, own) {
		return c.join(ctx)
	}
	known, err := c.isMember(ctx, own)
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
		return c.join(ctx) // its member or its data is gone
	}
	return "this machine is a member", nil
}

// missedBump reports whether the others have completed an undo before this machine has started its old data.
func (c *Candidate) missedBump(ctx context.Context, own local.State) bool {
	continues := func(g etcddata.ReportedGeneration) bool {
		return g.Continues == own.Intent.ClusterID && etcddata.Yields(c.Layout.State(), c.Layout.EtcdData(), g.Generation)
	}
	return etcddata.Rewound(c.Layout.State()) && slices.ContainsFunc(api.Generations(ctx, c.Cluster, c.Layout, c.Self.Name), continues)
}

// isMember reports whether the cluster lists this machine's member. It refuses a copy of a running
// master.
func (c *Candidate) isMember(ctx context.Context, own local.State) (bool, error) {
	admin, err := c.Admin()
	if err != nil {
		return false, err
	}
	ms, err := admin.Members(ctx)
	if err != nil {
		return false, err
	}
	if i := slices.IndexFunc(ms, func(m etcdadmin.MemberStatus) bool { return m.IDText != "" && m.IDText == own.Intent.MemberID }); i >= 0 {
		if at, err := local.CheckOriginal(c.Cluster, ms[i], c.IsLocal); at == local.Elsewhere {
			return true, err
		}
	}
	return listsMember(ms, own), nil
}

// listsMember reports whether ms has the member of own. It returns true if no member of the same
// cluster has answered.
func listsMember(ms []etcdadmin.MemberStatus, own local.State) bool {
	isOwn := func(m etcdadmin.MemberStatus) bool { return m.IDText == own.Intent.MemberID }
	// Only members of the same cluster can tell.
	canTell := func(m etcdadmin.MemberStatus) bool { return m.IDText != "" && m.ClusterID == own.Intent.ClusterID }
	return own.Intent.MemberID == "" || slices.ContainsFunc(ms, isOwn) || !slices.ContainsFunc(ms, canTell)
}

// join gets this machine a slot as a learner. A cluster can only have one learner at a time, so
// this may have to wait for other machines.
func (c *Candidate) join(ctx context.Context) (string, error) {
	admin, err := c.Admin()
	if err != nil {
		return "", err
	}
	var note string
	passing := func(err error) bool { return err != nil && steps.Uncoded(err) && !errors.Is(err, errNoSlot) }
	err = steps.Wait{Every: pauseTime, Passing: passing, Ended: waitError}.Retry(ctx, func(ctx context.Context) (err error) {
		note, err = c.takeSlot(ctx, admin)
		if passing(err) {
			c.SayWaiting(why(err))
		}
		return err
	})
	if errors.Is(err, errNoSlot) {
		return c.StandBy(ctx, c.AsSpare)
	}
	return note, err
}

// why returns the reason to wait in words that stay the same from one attempt to the next.
func why(err error) string {
	if errors.Is(err, etcdadmin.ErrUnreachable) {
		return "no etcd member of the cluster responds yet"
	}
	return err.Error()
}

// waitError is the error of a wait for etcd that ended with ctx: etcd's refusal, if that was the
// reason, or else a timeout.
func waitError(ctx context.Context, err error) error {
	if refused, ok := errors.AsType[*etcdadmin.RefusedError](err); ok && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("%s", refused.Safe)
	}
	return converge.TimedOut(ctx, err.Error(), "hactl status on a running master")
}

// takeSlot tries to join once. An *exitcode.Error is final; the causes of other errors may pass.
func (c *Candidate) takeSlot(ctx context.Context, admin *etcdadmin.Admin) (string, error) {
	ms, err := admin.Members(ctx)
	if err != nil {
		return "", err
	}
	if err := duplicate(ms, c.Self.Name, c.Self.EtcdPeerURL()); err != nil {
		return "", err
	}
	_, err = etcddata.ReadIntent(c.Layout.State())
	wasMember := err == nil
	switch {
	case c.InPlaceOf != "":
		return c.takeOver(ctx, admin)
	case hasSlot(ms, c.Cluster, c.Self, wasMember):
	case wasMember:
		return "", exitcode.Errorf(exitcode.Refused, "a spare has replaced %s", c.Self.Name).WithHint("hactl reset, then hactl join, makes this machine a spare")
	default:
		return "", errNoSlot
	}
	room, err := etcdadmin.RemovalsBeforeAdd(ms, etcdconf.Peers(c.Cluster))
	if err != nil {
		return "", err
	}
	var removed []string
	for _, s := range room {
		c.Say("%s", s)
		if _, err := admin.Do(ctx, s); err != nil {
			return "", err
		}
		removed = append(removed, s.Peer.Name)
	}
	cfg, err := etcdconf.FromConfig(c.Cluster, c.Layout, c.Self.Name)
	if err != nil {
		return "", err
	}
	done, err := admin.Replace(ctx, cfg)
	if ondisk.Exists(done.Aside) { // even if the attempt failed afterwards
		c.Say("the old data is kept in %s", done.Aside)
	}
	if err != nil {
		return "", err
	}
	note := "this machine joins the cluster as a learner"
	if slices.ContainsFunc(done.Steps, func(s etcdadmin.Step) bool { return s.Kind == etcdadmin.Remove }) {
		note += ", and replaces the member of the same name, whose data is lost"
	}
	if len(removed) > 0 {
		note += "; removed before, since dead and not in the configuration: " + steps.List(removed)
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

// StartMember is the step that starts the member and waits until it is active.
func (c *Candidate) StartMember(ctx context.Context) (string, error) {
	if err := c.Enable(ctx); err != nil {
		return "", err
	}
	finishAnnouncing := c.announceAddress(ctx)
	err := c.BringUp(ctx, systemd.FileName(master.Etcd))
	return "", errors.Join(err, finishAnnouncing(err == nil))
}

// AwaitVoter is the step that waits until the member is a voter. The voters' agents also promote learners; it does not
// matter who is first.
func (c *Candidate) AwaitVoter(ctx context.Context) (string, error) {
	admin, err := c.Admin()
	if err != nil {
		return "", err
	}
	own, err := local.ReadState(c.Layout, c.Cluster)
	if err != nil {
		return "", err
	}
	var m etcdadmin.MemberStatus
	debug := func(why string) { c.Logger.Debug("the member does not vote yet", "err", why) }
	watch := unitwatch.New(c.Host, c.Say)
	err = steps.Wait{Every: pauseTime, Passing: unitwatch.Passing, Say: debug, Ended: waitError}.Retry(ctx, func(ctx context.Context) (err error) {
		if err := watch.Check(ctx, master.Etcd); err != nil {
			return err
		}
		for { // after a promotion, it looks again without a pause
			if m, err = admin.Member(ctx, own.Intent.MemberID); err != nil || m.Role == etcdadmin.Voter || m.Role == etcdadmin.Leader {
				return err
			}
			if m.Role != etcdadmin.Learner {
				return fmt.Errorf("the role of member %s is not known yet", m.IDText)
			}
			c.SayWaiting("the member is fetching the data, then it becomes a voter")
			step := etcdadmin.Step{Kind: etcdadmin.Promote, Peer: etcddata.Peer{Name: c.Self.Name, URL: c.Self.EtcdPeerURL()}, ID: m.IDText, Why: "it has caught up"}
			if _, err := admin.Do(ctx, step); err != nil {
				return err
			}
		}
	})
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("member %s is a voter", m.IDText), nil
}
