package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/restart"
)

func (c *Candidate) checkInPlaceOf() error {
	name := c.InPlaceOf
	_, known := c.Cluster.MasterByName(name)
	refuse := func(why, hint string) error {
		return exitcode.Errorf(exitcode.Usage, "--in-place-of %s: %s", name, why).WithHint("%s", hint)
	}
	switch {
	case name == "" && c.LostFor != 0:
		return exitcode.Errorf(exitcode.Usage, "--lost-for only goes with --in-place-of")
	case c.LostFor < 0:
		return exitcode.Errorf(exitcode.Usage, "--lost-for %s: a time that is not negative, such as 30m", c.LostFor)
	case name == "":
		return nil
	case !known:
		return refuse("the configuration has no such master", "hactl status shows which master is lost")
	case name == c.Self.Name:
		return refuse("that is this machine", "use hactl join without --in-place-of")
	case !c.Cluster.HasSpares():
		return refuse("the configuration has no spares", "set spare: true for this machine in cluster.yaml, on every master")
	}
	return nil
}

// errNoSlot means that the cluster has as many members as it should have.
var errNoSlot = errors.New("all member slots are taken")

// hasSlot reports whether self may become a member now: it has a slot already, or one is free
// and self is not configured as a spare, or was a member before.
func hasSlot(ms []etcdadmin.MemberStatus, c *config.Cluster, self config.Master, wasMember bool) bool {
	if !c.HasSpares() {
		return true
	}
	mine, others := etcdadmin.Membership(ms, c, self.Name)
	entitled := wasMember || !self.Spare
	getsFreeSlot := entitled && others < c.Seats()
	return mine || getsFreeSlot
}

// takeOver replaces a lost master. It holds the restart lock, so that meanwhile nobody restarts a
// member and no other spare does the same.
func (c *Candidate) takeOver(ctx context.Context, admin *etcdadmin.Admin) (string, error) {
	client, err := c.EtcdClient()
	if err != nil {
		return "", err
	}
	defer client.Close()
	lock, err := restart.Wait(ctx, client)
	if err != nil {
		return "", err
	}
	defer lock.Release()
	ms, err := admin.Members(ctx)
	if err != nil {
		return "", err
	}
	remove, err := freeSlot(ms, c.Cluster, c.Self, c.InPlaceOf)
	if err == nil && remove != nil {
		err = c.remove(ctx, admin, ms, *remove)
	}
	if err != nil {
		return "", err
	}
	cfg, err := etcdconf.FromConfig(c.Cluster, c.Layout, c.Self.Name)
	if err != nil {
		return "", err
	}
	_, err = admin.Replace(ctx, cfg)
	return "this machine joins the cluster as a learner, and replaces " + c.InPlaceOf, err
}

// remove removes the lost master's member. The master may have come back while this machine
// waited for the lock, so it is checked again.
func (c *Candidate) remove(ctx context.Context, admin *etcdadmin.Admin, ms []etcdadmin.MemberStatus, s etcdadmin.Step) error {
	if c.LostFor > 0 {
		if err := lostFor(c.Witnesses(ctx, c.Cluster), ms, c.InPlaceOf, c.LostFor); err != nil {
			return err
		}
	}
	c.Say("%s", s)
	ctx, cancel := context.WithTimeout(ctx, removeWithin)
	defer cancel()
	_, err := admin.Do(ctx, s)
	return err
}

// removeWithin is how long the observation that a master did not respond stays valid.
const removeWithin = 10 * time.Second

// lostFor returns an error unless the other masters have not seen the master lost for at least d.
func lostFor(w api.Witnesses, ms []etcdadmin.MemberStatus, lost string, d time.Duration) error {
	gone, err := w.LostFor(lost, ms)
	if err == nil && gone < d {
		err = fmt.Errorf("%s was last seen %s ago, and --lost-for is %s", lost, gone.Round(time.Second), d)
	}
	if err != nil {
		return exitcode.Errorf(exitcode.Refused, "%w", err).WithHint("hactl status; without --lost-for, only its etcd member must be unreachable")
	}
	return nil
}

// freeSlot returns the step that frees the lost master's slot for self; nil if it is free
// already. It refuses to remove a master that answers, or without which self could not join.
func freeSlot(ms []etcdadmin.MemberStatus, c *config.Cluster, self config.Master, lost string) (remove *etcdadmin.Step, err error) {
	mine, others := etcdadmin.Membership(ms, c, self.Name)
	if mine {
		return nil, nil // a previous run was interrupted after it had joined
	}
	i := slices.IndexFunc(ms, func(m etcdadmin.MemberStatus) bool { return m.IDText != "" && !m.Unlisted && m.Name == lost })
	switch {
	case i < 0 && others >= c.Seats():
		return nil, exitcode.Errorf(exitcode.Refused, "%s is not an etcd member, and all %d member slots are taken: no master is missing", lost, c.Seats()).
			WithHint("hactl status")
	case i >= 0 && ms[i].Reachable:
		return nil, exitcode.Errorf(exitcode.Refused, "the etcd member of %s responds: it is not lost", lost).
			WithHint("hactl status; to remove it anyway, on %s: hactl leave", lost)
	case i >= 0:
		remove = &etcdadmin.Step{
			Kind: etcdadmin.Remove, Peer: etcddata.Peer{Name: lost}, ID: ms[i].IDText,
			Why: fmt.Sprintf("it is lost, and %s replaces it", self.Name),
		}
		if err := etcdadmin.Guard(ms, *remove); err != nil {
			return nil, err
		}
		ms = slices.Delete(slices.Clone(ms), i, i+1)
	}
	return remove, etcdadmin.Guard(ms, etcdadmin.Step{Kind: etcdadmin.AddLearner, Peer: etcddata.Peer{Name: self.Name, URL: self.EtcdPeerURL()}})
}
