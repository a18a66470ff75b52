package retire

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status/downtime"
	"github.com/hactl/hactl/internal/units/systemd"
)

// The steps of leave, in order, after journal.StepCheck has found that the others will have a quorum.
const (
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
func LeaveSteps() []string {
	return steps.Names((&leaving{Master: converge.New(converge.Config{})}).steps())
}

func (r *leaving) steps() []steps.Step {
	return []steps.Step{
		{Name: journal.StepCheck, Do: r.checkAndConfirm},
		{Name: StepAgent, Do: r.stopAgent},
		{Name: StepSingletons, Do: r.handOverSingletons},
		{Name: StepDrain, Do: r.drain},
		{Name: StepLeader, Do: r.moveLeadership},
		{Name: StepRemove, Do: r.removeMember},
		{Name: StepStopEtcd, Do: r.stopEtcd},
		{Name: StepDisable, Do: r.Disable},
		{Name: StepBalancer, Do: r.stopBalancer},
	}
}

// leaving is a leave in progress.
type leaving struct {
	*converge.Master
	memberID string // this machine's
}

// LeaveMaster removes this master from its cluster. Its data and keys stay. If the others would have no
// safe quorum, it returns an *etcdadmin.RefusedError before anything is stopped; on a copy of a
// master's disk it returns an error with exitcode.Refused. If it was interrupted, running it
// again continues. The Result is nil if the user declined.
func LeaveMaster(ctx context.Context, cfg converge.Config) (*converge.Result, error) {
	if err := local.RefuseDuringAdoption(cfg.Layout); err != nil {
		return nil, err
	}
	r := &leaving{Master: converge.New(cfg)}
	if err := r.identify(); err != nil {
		return nil, err
	}
	r.Result = converge.Result{Cluster: r.Cluster.Name, Master: r.Self.Name, DryRun: cfg.DryRun, Steps: []steps.Result{}}
	if cfg.DryRun {
		return &r.Result, r.plan(ctx)
	}
	last, err := r.OpenJournal(journal.CommandLeave)
	if err != nil {
		return nil, err
	}
	defer r.Journal.Close()
	r.SayResuming(last)
	for _, s := range r.steps() {
		if err := r.RunStep(ctx, s); errors.Is(err, errDeclined) {
			return nil, nil
		} else if err != nil {
			return &r.Result, errors.Join(err, r.undo(ctx, s.Name))
		}
	}
	return &r.Result, r.Journal.Finish()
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
		if err := r.Host.Start(ctx, name); err != nil {
			return fmt.Errorf("start %s again: %w", name, err)
		}
	}
	r.Journal.GivenUp = step
	return r.Journal.Finish()
}

// identify determines which member this machine is by its own record, since the configuration may
// no longer name it. A machine that was never a member cannot leave.
func (r *leaving) identify() error {
	var err error
	if r.Cluster, err = config.Load(r.Layout); err != nil {
		return err
	}
	own, err := local.ReadState(r.Layout, r.Cluster)
	if err != nil {
		return err
	}
	if !own.HasIntent {
		return exitcode.Errorf(exitcode.Usage, "this machine is not a master: it was never a member of a cluster").
			WithHint("hactl reset removes other files of hactl")
	}
	r.memberID = own.Intent.MemberID
	r.Self, _ = r.Cluster.MasterByName(own.Intent.Member)
	r.Self.Name = own.Intent.Member
	return nil
}

// serving lists the API server's unit, and that of a virtual IP. They stop together
// because only the API server can make its clients follow the address.
func (r *leaving) serving() []string {
	if r.Cluster.FrontDoor.VIP != "" {
		return []string{systemd.FileName(master.APIServer), systemd.FileName(master.VIP)}
	}
	return []string{systemd.FileName(master.APIServer)}
}

// podmasters lists the units that hand a lease over when they stop.
func (r *leaving) podmasters() []string {
	var names []string
	for _, s := range r.Cluster.Singletons {
		names = append(names, systemd.FileName(master.Podmaster+s.Name))
	}
	return names
}

// removal returns the step that removes this member, and all members. listed is false if the member
// has been removed already.
func (r *leaving) removal(ctx context.Context) (step etcdadmin.Step, members []etcdadmin.MemberStatus, listed bool, err error) {
	admin, err := r.Admin()
	if err != nil {
		return etcdadmin.Step{}, nil, false, err
	}
	ms, err := admin.Members(ctx)
	if err != nil {
		return etcdadmin.Step{}, nil, false, err
	}
	step = etcdadmin.Step{
		Kind: etcdadmin.Remove, Peer: etcddata.Peer{Name: r.Self.Name},
		ID: r.memberID, Why: "its master leaves",
	}
	return step, ms, slices.ContainsFunc(ms, r.isOwn), nil
}

func (r *leaving) isOwn(m etcdadmin.MemberStatus) bool { return m.IDText == r.memberID }

// errDeclined ends a leave whose user has answered no.
var errDeclined = errors.New("declined")

// checkAndConfirm asks the user last, so that nobody confirms what is then refused.
func (r *leaving) checkAndConfirm(ctx context.Context) (string, error) {
	note, err := r.mayLeave(ctx)
	if err != nil {
		return note, err
	}
	yes, err := r.Confirm.Ask("Remove %s from cluster %s (%s)? It can only return as a new master.", r.Self.Name, r.Cluster.Name, note)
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
	i := slices.IndexFunc(ms, r.isOwn)
	if _, err := local.CheckOriginal(r.Cluster, ms[i], r.IsLocal); err != nil {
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
	if refused, ok := errors.AsType[*etcdadmin.RefusedError](err); ok && refused.LastVoter {
		return &etcdadmin.RefusedError{
			Step: refused.Step, Why: "this is the last master, and the cluster would be gone",
			Safe: "add another master first; to end the cluster: hactl reset --wipe-voter",
		}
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
	return fmt.Sprintf("%d of %d voters will be left, of which %d can fail", left, voters, majority.Tolerates(left))
}

func (r *leaving) stopAgent(ctx context.Context) (string, error) {
	return "the agent is stopped", r.Stop(ctx, systemd.FileName(master.Agent))
}

func (r *leaving) handOverSingletons(ctx context.Context) (string, error) {
	return "singletons are handed over", r.Stop(ctx, r.podmasters()...)
}

func (r *leaving) drain(ctx context.Context) (string, error) {
	return "the API server has finished its requests and ended", r.StopTogether(ctx, r.serving()...)
}

func (r *leaving) stopBalancer(ctx context.Context) (string, error) {
	return "the balancer is stopped", r.Stop(ctx, converge.Socket, systemd.FileName(master.Balancer), converge.Target)
}

func (r *leaving) moveLeadership(ctx context.Context) (string, error) {
	_, ms, listed, err := r.removal(ctx)
	if err != nil || !listed {
		return "", err
	}
	i := slices.IndexFunc(ms, r.isOwn)
	if ms[i].Role != etcdadmin.Leader {
		return "", nil
	}
	admin, err := r.Admin()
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
	admin, err := r.Admin()
	if err != nil {
		return "", err
	}
	if _, err := admin.Do(ctx, s); err != nil {
		return "", err
	}
	return fmt.Sprintf("member %s is removed", r.memberID), nil
}

func (r *leaving) stopEtcd(ctx context.Context) (string, error) {
	if err := r.Stop(ctx, systemd.FileName(master.Etcd)); err != nil {
		return "", err
	}
	return "etcd is stopped, its data is kept", etcddata.MarkRemoved(r.Layout.State())
}

func (r *leaving) plan(ctx context.Context) error {
	note, err := r.mayLeave(ctx)
	if err != nil {
		return err
	}
	r.Note(journal.StepCheck, "%s", note)
	r.Note(StepAgent, "stop the agent")
	r.Note(StepSingletons, "hand singletons over: stop %s", steps.List(r.podmasters()))
	r.Note(StepDrain, "let the API server finish its requests, and end")
	r.Note(StepRemove, "remove member %s", r.memberID)
	r.Note(StepDisable, "stop and disable everything, the balancer last; data and keys stay")
	return nil
}

// refuseBesideMaintenance refuses to remove a member while another one may go down at any time.
func (r *leaving) refuseBesideMaintenance(ctx context.Context) error {
	client, err := r.EtcdClient()
	if err != nil {
		return err
	}
	defer client.Close()
	all, err := downtime.Read(ctx, client)
	if name := all.Master(); name != "" {
		return exitcode.Errorf(exitcode.Refused, "%s is in maintenance", name).WithHint("hactl maintenance end %s; then run the same command again", name)
	}
	return err
}
