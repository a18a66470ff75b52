package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units/systemd"
)

// The steps of leave, in order.
const (
	StepCheck      = "check"      // the others will have a quorum
	StepAgent      = "agent"      // stop the agent, whose watchdog would restart units
	StepSingletons = "singletons" // hand over those that run here
	StepDrain      = "drain"      // let the API server finish its requests, and stop it
	StepLeader     = "leader"     // another member becomes the leader
	StepRemove     = "remove"     // remove the member from the cluster
	StepStopEtcd   = "stop-etcd"
	StepDisable    = "disable"  // nothing starts at the next boot
	StepBalancer   = "balancer" // last, so that clients have time to move
)

// LeaveSteps lists the names of leave's steps in order.
func LeaveSteps() []string { return steps.Names((&leaving{}).steps()) }

func (r *leaving) steps() []steps.Step {
	return []steps.Step{
		{Name: StepCheck, Do: r.checkAndConfirm},
		{Name: StepAgent, Do: r.stopAgent},
		{Name: StepSingletons, Do: r.handOverSingletons},
		{Name: StepDrain, Do: r.drain},
		{Name: StepLeader, Do: r.moveLeadership},
		{Name: StepRemove, Do: r.removeMember},
		{Name: StepStopEtcd, Do: r.stopEtcd},
		{Name: StepDisable, Do: r.disable},
		{Name: StepBalancer, Do: r.stopBalancer},
	}
}

// leaving is a leave in progress.
type leaving struct {
	command
	memberID string // this machine's
}

// Leave removes this master from its cluster. Its data and keys stay. If the others would have no
// safe quorum, it returns an *etcdadmin.RefusedError before anything is stopped; on a copy of a
// master's disk it returns an error with exitcode.Refused. If it was interrupted, running it
// again continues. The Result is nil if the user declined.
func Leave(ctx context.Context, cfg Config) (*Result, error) {
	if err := RefuseDuringAdoption(cfg.Layout); err != nil {
		return nil, err
	}
	r := &leaving{command: newCommand(cfg)}
	if err := r.identify(); err != nil {
		return nil, err
	}
	r.result = Result{Cluster: r.cluster.Name, Master: r.self.Name, DryRun: cfg.DryRun, Steps: []steps.Result{}}
	if cfg.DryRun {
		return &r.result, r.plan(ctx)
	}
	last, err := r.openJournal(CommandLeave)
	if err != nil {
		return nil, err
	}
	defer r.journal.close()
	r.sayResuming(last)
	for _, s := range r.steps() {
		if err := r.runStep(ctx, s); errors.Is(err, errDeclined) {
			return nil, nil
		} else if err != nil {
			return &r.result, errors.Join(err, r.undo(ctx, s.Name))
		}
	}
	return &r.result, r.journal.finish()
}

// undoTimeout is how long it may take to start everything again.
const undoTimeout = 2 * time.Minute

// undo starts a master's units again if it may not leave after all, and its member is still in the
// cluster. An interrupted command is not undone: running it again continues.
func (r *leaving) undo(ctx context.Context, step string) error {
	if ctx.Err() != nil || !slices.Contains([]string{StepAgent, StepSingletons, StepDrain, StepLeader, StepRemove}, step) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	if _, _, listed, err := r.removal(ctx); err != nil || !listed {
		return nil //nolint:nilerr // it may be removed already: the next hactl leave continues
	}
	r.Say("this machine stays a master: starting again what was stopped")
	units := append(r.serving(), r.podmasters()...)
	for _, name := range append(units, systemd.FileName(master.Agent)) {
		if err := r.cfg.Host.Start(ctx, name); err != nil {
			return fmt.Errorf("start %s again: %w", name, err)
		}
	}
	r.journal.GivenUp = step
	return r.journal.finish()
}

// identify determines which member this machine is by its own record, since the configuration may
// no longer name it. A machine that was never a member cannot leave.
func (r *leaving) identify() error {
	var err error
	if r.cluster, err = config.Load(r.cfg.Layout); err != nil {
		return err
	}
	own, err := readLocalState(r.cfg.Layout, r.cluster)
	if err != nil {
		return err
	}
	if !own.HasIntent {
		return exitcode.Errorf(exitcode.Usage, "this machine is not a master: it was never a member of a cluster").WithHint("hactl reset removes other files of hactl")
	}
	r.memberID = own.Intent.MemberID
	if m, ok := r.cluster.MasterByName(own.Intent.Member); ok {
		r.self = m
		return nil
	}
	r.self = config.Master{Name: own.Intent.Member}
	return nil
}

// serving lists the API server's unit, and that of a virtual IP. They stop together; see handOverVIP.
func (r *leaving) serving() []string {
	if r.cluster.FrontDoor.VIP != "" {
		return []string{apiServerUnit, vipUnit}
	}
	return []string{apiServerUnit}
}

// podmasters lists the units that hand a lease over when they stop.
func (r *leaving) podmasters() []string {
	var names []string
	for _, s := range r.cluster.Singletons {
		names = append(names, systemd.FileName(master.Podmaster+s.Name))
	}
	return names
}

// removal returns the step that removes this member, and all members. listed is false if the member
// has been removed already.
func (r *leaving) removal(ctx context.Context) (step etcdadmin.Step, members []etcdadmin.MemberStatus, listed bool, err error) {
	admin, err := r.admin()
	if err != nil {
		return etcdadmin.Step{}, nil, false, err
	}
	ms, err := admin.Members(ctx)
	if err != nil {
		return etcdadmin.Step{}, nil, false, err
	}
	s := etcdadmin.Step{
		Kind: etcdadmin.Remove, Peer: etcddata.Peer{Name: r.self.Name},
		ID: r.memberID, Why: "its master leaves",
	}
	listed = slices.ContainsFunc(ms, func(m etcdadmin.MemberStatus) bool { return m.IDText == r.memberID })
	return s, ms, listed, nil
}

// errDeclined ends a leave whose user has answered no.
var errDeclined = errors.New("declined")

// checkAndConfirm asks the user last, so that nobody confirms what is then refused.
func (r *leaving) checkAndConfirm(ctx context.Context) (string, error) {
	note, err := r.mayLeave(ctx)
	if err != nil || r.cfg.Confirm == nil {
		return note, err
	}
	yes, err := r.cfg.Confirm(fmt.Sprintf("Remove %s from cluster %s (%s)? It can only return as a new master.", r.self.Name, r.cluster.Name, note))
	if err == nil && !yes {
		err = errDeclined
	}
	return note, err
}

// mayLeave checks that the others will have a safe quorum, and that this disk is not a copy.
func (r *leaving) mayLeave(ctx context.Context) (string, error) {
	s, ms, listed, err := r.removal(ctx)
	if err != nil {
		return "", err
	}
	if !listed {
		return "the member has already been removed", nil
	}
	i := slices.IndexFunc(ms, func(m etcdadmin.MemberStatus) bool { return m.IDText == r.memberID })
	if _, err := r.checkOriginal(ms[i]); err != nil {
		return "", err
	}
	if err := leaveGuard(ms, s); err != nil {
		return "", err
	}
	return tolerance(ms), r.refuseBesideMaintenance(ctx)
}

// leaveGuard is etcdadmin.Guard with a message for users of leave.
func leaveGuard(ms []etcdadmin.MemberStatus, s etcdadmin.Step) error {
	err := etcdadmin.Guard(ms, s)
	var refused *etcdadmin.RefusedError
	if errors.As(err, &refused) && strings.Contains(refused.Why, "last voter") {
		return &etcdadmin.RefusedError{Step: refused.Step, Why: "this is the last master, and the cluster would be gone", Safe: "add another master first; to end the cluster: hactl reset --force"}
	}
	return err
}

// tolerance says how many masters can fail afterwards.
func tolerance(ms []etcdadmin.MemberStatus) string {
	voters := 0
	for _, m := range ms {
		if m.IDText != "" && !m.Unlisted && m.Role != etcdadmin.Learner {
			voters++
		}
	}
	left := voters - 1
	return fmt.Sprintf("%d of %d voters will be left, of which %d can fail", left, voters, max(left-1, 0)/2)
}

func (r *leaving) stopAgent(ctx context.Context) (string, error) {
	return "the agent is stopped", r.stop(ctx, systemd.FileName(master.Agent))
}

func (r *leaving) handOverSingletons(ctx context.Context) (string, error) {
	return "singletons are handed over", r.stop(ctx, r.podmasters()...)
}

func (r *leaving) drain(ctx context.Context) (string, error) {
	return "the API server has finished its requests and ended", r.stopTogether(ctx, r.serving()...)
}

func (r *leaving) stopBalancer(ctx context.Context) (string, error) {
	return "the balancer is stopped", r.stop(ctx, Socket, systemd.FileName(master.Balancer), Target)
}

func (r *leaving) moveLeadership(ctx context.Context) (string, error) {
	_, ms, listed, err := r.removal(ctx)
	if err != nil || !listed {
		return "", err
	}
	i := slices.IndexFunc(ms, func(m etcdadmin.MemberStatus) bool { return m.IDText == r.memberID })
	if ms[i].Role != etcdadmin.Leader {
		return "", nil
	}
	admin, err := r.admin()
	if err != nil {
		return "", err
	}
	next, err := admin.MoveLeader(ctx, "")
	if err != nil {
		return "", err
	}
	return next.Name + " is etcd's leader now", nil
}

func (r *leaving) removeMember(ctx context.Context) (string, error) {
	s, ms, listed, err := r.removal(ctx)
	if err != nil || !listed {
		return "", err
	}
	if err := leaveGuard(ms, s); err != nil {
		return "", err
	}
	admin, err := r.admin()
	if err != nil {
		return "", err
	}
	if _, err := admin.Do(ctx, s); err != nil {
		return "", err
	}
	return fmt.Sprintf("member %s is removed", r.memberID), nil
}

func (r *leaving) stopEtcd(ctx context.Context) (string, error) {
	if err := r.stop(ctx, systemd.FileName(master.Etcd)); err != nil {
		return "", err
	}
	return "etcd is stopped, its data is kept", etcddata.MarkRemoved(r.cfg.Layout.State())
}

func (r *leaving) plan(ctx context.Context) error {
	note, err := r.mayLeave(ctx)
	if err != nil {
		return err
	}
	for _, s := range append([]steps.Result{{Name: StepCheck, Note: note}},
		steps.Result{Name: StepAgent, Note: "stop the agent"},
		steps.Result{Name: StepSingletons, Note: "hand singletons over: stop " + list(r.podmasters())},
		steps.Result{Name: StepDrain, Note: "let the API server finish its requests, and end"},
		steps.Result{Name: StepRemove, Note: "remove member " + r.memberID},
		steps.Result{Name: StepDisable, Note: "stop and disable everything, the balancer last; data and keys stay"},
	) {
		r.result.Steps = append(r.result.Steps, s)
		fmt.Fprintf(r.cfg.Progress, "%s: %s\n", s.Name, s.Note)
	}
	return nil
}
