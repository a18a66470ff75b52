package bootstrap

import (
	"context"
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Run is hactl bootstrap without any request about this machine's place in the cluster.
func Run(ctx context.Context, cfg converge.Config) (*converge.Result, error) {
	return RunWith(ctx, cfg, membership.Request{}, converge.Wanted{})
}

// run is a command in progress.
type run struct{ *membership.Candidate }

// RunWith makes this machine a master, or returns the reason why it cannot. It runs every step each
// time; a step whose work is done already does nothing. ctx limits the time.
func RunWith(ctx context.Context, cfg converge.Config, req membership.Request, wanted converge.Wanted) (*converge.Result, error) {
	if planned, err := membership.Discover(ctx, cfg, req); planned != nil || err != nil {
		return planned, err
	}
	r := &run{membership.New(cfg, req, wanted)}
	if err := r.Identify(); err != nil {
		return nil, err
	}
	if cfg.DryRun {
		return &r.Result, r.preview(ctx)
	}
	if err := local.RefuseMixedState(cfg.Layout); err != nil {
		return nil, err
	}
	if err := r.ConfirmAddons(ctx); err != nil {
		return nil, err
	}
	return r.runSteps(ctx, r.steps(r.preflight, r.Meet, r.intent))
}

// steps lists the steps that make this machine a master. The arguments are the steps in which Rejoin differs.
func (r *run) steps(preflight, meet, intent steps.Func) []steps.Step {
	return slices.Concat(
		[]steps.Step{
			{Name: journal.StepPreflight, Do: preflight},
			{Name: journal.StepConfig, Do: r.InstallConfig}, // running parts read this file, so the checks come first
			{Name: journal.StepMeet, Do: meet},              // from here on the others see this machine
			{Name: journal.StepSecrets, Do: r.Secrets},      // waits for the others
		},
		r.InstallSteps(),
		[]steps.Step{
			{Name: journal.StepIntent, Do: intent},
			{Name: journal.StepEtcd, Do: r.StartMember},
			{Name: journal.StepVote, Do: r.awaitVoter},
		},
		r.StartSteps(),
	)
}

// awaitVoter also holds the pods after an undo, before this master's API server starts. The undo itself cannot hold them,
// because each member has its own copy of the data.
func (r *run) awaitVoter(ctx context.Context) (string, error) {
	note, err := r.AwaitVoter(ctx)
	if err == nil && etcddata.Rewound(r.Layout.State()) {
		converge.HoldPods(ctx, r.Cluster, r.Layout, r.Self, r.Say)
	}
	return note, err
}

func (r *run) begin() error {
	last, err := r.Begin(journal.CommandBootstrap)
	r.WasSpare = last.Spare != nil
	return err
}

// runSteps runs the steps under the command's journal.
func (r *run) runSteps(ctx context.Context, all []steps.Step) (*converge.Result, error) {
	if err := r.begin(); err != nil {
		return nil, err
	}
	defer r.Close()
	if err := r.RunSteps(ctx, all); err != nil {
		return &r.Result, err
	}
	return &r.Result, r.Finish()
}

// preview says what would be done, and changes nothing.
func (r *run) preview(ctx context.Context) error {
	r.Result = converge.Result{Cluster: r.Cluster.Name, Master: r.Self.Name, DryRun: true, Steps: []steps.Result{}}
	r.WasSpare = journal.ReadSpare(r.Layout) != nil
	member, err := r.DryRunStep()
	if err != nil {
		return err
	}
	return r.Preview(ctx, member)
}

// preflight determines what this machine is, and checks whether it can be a master.
func (r *run) preflight(ctx context.Context) (string, error) {
	if err := r.Look(ctx); err != nil {
		return "", err
	}
	return r.checkMachine(ctx)
}

func (r *run) checkMachine(ctx context.Context) (string, error) {
	if err := r.refuseInMaintenance(ctx); err != nil {
		return "", err
	}
	return r.Preflight(ctx)
}

// refuseInMaintenance refuses to start units that this master's agent would stop again. It only asks the cluster
// if the agent runs and the API server does not.
func (r *run) refuseInMaintenance(ctx context.Context) error {
	is := func(unit, active string) bool {
		s, err := r.Host.State(ctx, unit)
		return err == nil && s.Active == active
	}
	if !is(systemd.FileName(master.Agent), units.Active) || !is(systemd.FileName(master.APIServer), units.Inactive) {
		return nil
	}
	if report, err := r.Report(ctx, r.Cluster); err == nil && report.Withdrawn(r.Self.Name) {
		return exitcode.Errorf(exitcode.Refused, "%s is in maintenance", r.Self.Name).
			WithHint("hactl maintenance end %s; then run the same command again", r.Self.Name)
	}
	return nil
}

// intent gets this machine the permission to start a member: to create the cluster, or to take
// the place that the cluster has added for this machine.
func (r *run) intent(ctx context.Context) (string, error) {
	own, err := local.ReadState(r.Layout, r.Cluster)
	if err != nil {
		return "", err
	}
	if own.Phase == rendezvous.Member {
		return r.Resume(ctx, own)
	}
	if r.StandsBy() { // the cluster exists, and this spare's agent is at the rendezvous
		return r.JoinOrStandBy(ctx)
	}
	n, err := r.Agree(ctx)
	if err != nil {
		return "", err
	}
	switch n.Do {
	case membership.Create:
		if err := r.Create(); err != nil {
			return "", err
		}
		return "this machine creates the cluster: " + n.Why, nil
	case membership.Join:
		return r.JoinOrStandBy(ctx)
	default:
		return "", fmt.Errorf("this machine is not a member, but was told to %s", n.Do)
	}
}
