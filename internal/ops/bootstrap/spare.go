package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/units/systemd"
)

// SpareRecord marks this machine as a spare. It keeps the flags that will be needed when the
// spare replaces a master and no user is there to repeat them.
type SpareRecord struct {
	Podmaster string   `json:"podmaster,omitempty"`       // the program's path; empty: beside hactl
	Ignore    []string `json:"ignorePreflight,omitempty"` // names of checks whose errors are ignored
}

// ReadSpare returns the record of a spare; nil if this machine is none.
func ReadSpare(l layout.Layout) *SpareRecord {
	last, err := ReadJournal(l)
	if err != nil {
		return nil
	}
	return last.Spare
}

// standsBy reports whether this machine is already a spare: it has the cluster's keys, and its
// agent is at the rendezvous.
func (r *run) standsBy() bool {
	return r.spare != nil && r.card.phase() == rendezvous.HasSecrets && r.cfg.Restore == nil
}

func (r *run) checkInPlaceOf() error {
	name := r.cfg.InPlaceOf
	_, known := r.cluster.MasterByName(name)
	refuse := func(why, hint string) error {
		return exitcode.Errorf(exitcode.Usage, "--in-place-of %s: %s", name, why).WithHint("%s", hint)
	}
	switch {
	case name == "" && r.cfg.LostFor != 0:
		return exitcode.Errorf(exitcode.Usage, "--lost-for only goes with --in-place-of")
	case r.cfg.LostFor < 0:
		return exitcode.Errorf(exitcode.Usage, "--lost-for %s: a time that is not negative, such as 30m", r.cfg.LostFor)
	case name == "":
		return nil
	case !known:
		return refuse("the configuration has no such master", "hactl status shows which master is lost")
	case name == r.self.Name:
		return refuse("that is this machine", "use hactl join without --in-place-of")
	case !r.cluster.HasSpares():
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
	mine, others := etcdadmin.Seated(ms, c, self.Name)
	return mine || (wasMember || !self.Spare) && others < c.Seats()
}

// standBy makes this machine a spare: only its agent runs, and watches for a lost master.
func (r *run) standBy(ctx context.Context) (string, error) {
	r.closeRendezvous() // the agent needs its port
	// If the command is interrupted after this, the next run must not need the port again.
	r.journal.Spare = &r.cfg.Given
	if err := r.journal.write(); err != nil {
		return "", err
	}
	agent := systemd.FileName(master.Agent)
	if err := r.cfg.Host.Enable(ctx, agent, Target); err != nil {
		return "", err
	}
	if err := r.bringUp(ctx, agent); err != nil {
		return "", err
	}
	r.result.Spare = true
	if report, err := r.cfg.Report(ctx, r.cluster); err == nil {
		r.awaitOthers(ctx, report)
	}
	return "all member slots are taken: this machine is a spare", nil
}

// takeOver replaces a lost master. It holds the restart lock, so that meanwhile nobody restarts a
// member and no other spare does the same.
func (r *run) takeOver(ctx context.Context, admin *etcdadmin.Admin) (string, error) {
	client, err := r.etcdClient()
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
	remove, err := freeSlot(ms, r.cluster, r.self, r.cfg.InPlaceOf)
	if err == nil && remove != nil {
		err = r.remove(ctx, admin, ms, *remove)
	}
	if err != nil {
		return "", err
	}
	cfg, err := etcdconf.FromConfig(r.cluster, r.cfg.Layout, r.self.Name)
	if err != nil {
		return "", err
	}
	_, err = admin.Replace(ctx, cfg)
	return "this machine joins the cluster as a learner, and replaces " + r.cfg.InPlaceOf, err
}

// remove removes the lost master's member. The master may have come back while this machine
// waited for the lock, so it is checked again.
func (r *run) remove(ctx context.Context, admin *etcdadmin.Admin, ms []etcdadmin.MemberStatus, s etcdadmin.Step) error {
	if r.cfg.LostFor > 0 {
		if err := lostFor(r.cfg.Witnesses(ctx, r.cluster), ms, r.cfg.InPlaceOf, r.cfg.LostFor); err != nil {
			return err
		}
	}
	r.Say("%s", s)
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
	mine, others := etcdadmin.Seated(ms, c, self.Name)
	if mine {
		return nil, nil // a previous run was interrupted after it had joined
	}
	i := slices.IndexFunc(ms, func(m etcdadmin.MemberStatus) bool { return m.IDText != "" && !m.Unlisted && m.Name == lost })
	switch {
	case i < 0 && others >= c.Seats():
		return nil, exitcode.Errorf(exitcode.Refused, "%s is not an etcd member, and all %d member slots are taken: no master is missing", lost, c.Seats()).WithHint("hactl status")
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
