package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/desk/roster"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/upgrade/control"
	"github.com/hactl/hactl/internal/status"
)

// Config is what Run needs.
type Config struct {
	plan.Desired
	Host     func(config.Machine) remote.Runner
	Identity []byte  // the key of Desired.Backup
	Moment   *Moment // from which Desired.Backup was made; nil: it is an ordinary one
	Files    NamedFiles
	Addons   Addons
	DryRun   bool
	Parallel int    // how many machines are worked on together; 0: DefaultParallel
	By       string // the user, for others who find the machines locked
	Flags    Flags
	Confirm  steps.Confirm
	// Caution is Confirm for a question that a script need not answer.
	Caution steps.Confirm
	// Kubeconfigs may lead to a cluster of this name. The caller is going to write the first.
	Kubeconfigs []string
	// Forget makes one of Desired.Contexts accept other keys.
	Forget func(context string)
	// Adapt makes the commands in a hint of Progress address this cluster; nil: they stay as they are.
	Adapt    func(hint string) string
	Progress io.Writer
	Verbose  bool // Progress gets every line of every machine, and no summary
}

// Flags are passed to the commands on the machines.
type Flags struct {
	Preflight, Bootstrap, Join, Restore, Upgrade, Drain, Maintenance, Adopt, Addon []string
	Ignore                                                                         []string // the names of pre-upgrade checks
	ReleaseURL                                                                     string   // a mirror of Kubernetes' releases; empty: the official one
}

// DefaultParallel is the default of Config.Parallel.
const DefaultParallel = 32

// run is Run in progress.
type run struct {
	Config
	machines map[string]machine
	copies   map[string]checksums // what each machine has of the Files
	input    plan.Input
	plan     *plan.Plan
	board    *board
	result   *Result
	releases releases

	rosterBefore roster.Roster // at the survey
	masterToken  func() ([]byte, error)
	roster       cached[roster.Roster] // for the joins, which follow the masters' upgrade
	directions   cached[joining.Ticket]
}

// Run applies the file. The Result is also valid with an error.
func Run(ctx context.Context, cfg Config) (*Result, error) {
	cfg.Parallel = cmp.Or(cfg.Parallel, DefaultParallel)
	r := &run{
		Config: cfg, machines: map[string]machine{}, input: plan.Input{Desired: cfg.Desired, Machines: map[string]plan.Facts{}},
		copies: map[string]checksums{}, board: newBoard(cfg.Progress, cfg.Cluster, cfg.Verbose), result: newResult(cfg),
	}
	r.board.adapt = cfg.Adapt
	defer r.releases.close()
	return r.result, r.result.fail(r.apply(ctx))
}

func (r *run) apply(ctx context.Context) (err error) {
	listed := slices.DeleteFunc(r.Cluster.Machines(), func(m config.Machine) bool { return slices.Contains(r.Without, m.Name) })
	masters := slices.DeleteFunc(slices.Clone(listed), func(m config.Machine) bool { return !m.Master })
	if err := r.logIn(ctx, masters); err != nil {
		return err
	}
	if !r.DryRun {
		var unlock func()
		if ctx, unlock, err = r.lock(ctx, masters); err != nil {
			return err
		}
		defer unlock()
	}
	if err := r.look(ctx, masters, listed[len(masters):]); err != nil {
		return err
	}
	if err := r.findRunningCluster(ctx); err != nil {
		return err
	}
	if r.plan, err = plan.Make(r.input); err != nil {
		return err
	}
	if err := r.checkAddons(ctx); err != nil {
		return err
	}
	r.result.planned(r.plan)
	r.showFiles()
	r.showSettings()
	r.board.show(r.plan, r.DryRun)
	r.result.setHealth(r.input.Lead(), r.input.Status)
	if r.DryRun {
		stop := r.board.live()
		err = r.prepare(ctx)
		r.board.prepared(err)
		if err != nil {
			r.result.Changed = false // the real run would be refused, too
		}
		stop()
		err = errors.Join(err, r.predictRejoins())
	} else if len(r.plan.Stages) > 0 {
		err = r.change(ctx)
	} else if r.result.Health == status.Down {
		r.result.setHealth(r.leadName(), r.settle(ctx, r.input.Status))
	}
	if err != nil {
		return err
	}
	r.result.MachinesDone = true
	if err := r.protectVolumes(ctx); err != nil {
		return err
	}
	if err := r.applyAddons(ctx); err != nil {
		return err
	}
	if err := r.awaitWorkers(ctx); err != nil {
		return err
	}
	return r.finish(ctx)
}

// look fills the Input.
func (r *run) look(ctx context.Context, masters, others []config.Machine) error {
	if err := r.survey(ctx, masters); err != nil {
		return err
	}
	if r.Prune { // at an address that the file has, there is another machine now
		departed := slices.DeleteFunc(r.input.Departed(), func(old config.Machine) bool {
			return slices.ContainsFunc(r.Cluster.Machines(), func(m config.Machine) bool { return m.Address == old.Address })
		})
		others = slices.Concat(others, departed)
	}
	if err := r.survey(ctx, r.withoutRevoked(ctx, others)); err != nil {
		return err
	}
	if r.input.Lead() == "" || r.Backup != nil {
		return nil
	}
	var wg sync.WaitGroup
	r.input.Claims = r.localClaims(ctx)
	var report *status.Report // both calls read the Input, so it is only written afterwards
	wg.Go(func() { report = r.status(ctx) })
	out, _ := r.lead().quiet().hactl(ctx, "", "upgrade", "status", "-o", "json") // etcd may be what is to be repaired
	wg.Wait()
	r.input.Status = report
	var upgrades control.Report
	if json.Unmarshal(out, &upgrades) == nil {
		r.input.Upgrade, r.input.AwaitsFinalize = upgrades.Upgrade, upgrades.AwaitsFinalize
	}
	return context.Cause(ctx)
}

// withoutRevoked leaves out the revoked workers, and records them as down: a login would give them sudo's password. The
// cluster may not answer, since the run may be what repairs it; a join asks again.
func (r *run) withoutRevoked(ctx context.Context, machines []config.Machine) []config.Machine {
	if len(machines) == 0 || !r.input.Machines[r.input.Lead()].Running {
		return machines
	}
	r.add(machines)
	var err error
	if r.rosterBefore, err = r.readRoster(ctx); err != nil {
		r.lead().say("warning: going on without knowing which workers were revoked: %v", err)
	}
	return slices.DeleteFunc(slices.Clone(machines), func(m config.Machine) bool {
		revoked := !m.Master && r.rosterBefore.Refuses(m.Name)
		if revoked {
			r.input.Machines[m.Name] = plan.Facts{Down: true, Revoked: true}
		}
		return revoked
	})
}

func (r *run) add(machines []config.Machine) {
	for _, m := range machines {
		if _, known := r.machines[m.Name]; !known {
			r.machines[m.Name] = machine{r.Files.behindProxy(r.Host(m)), r.board.of(m.Name)}
		}
	}
}

func (r *run) survey(ctx context.Context, machines []config.Machine) error {
	r.add(machines)
	var mu sync.Mutex
	return each(r.Parallel, machines, func(m config.Machine) error {
		f, copies, err := r.machines[m.Name].survey(ctx, r.Cluster)
		f.Current = f.Current && r.Files.on(m.Master).match(copies)
		if errors.Is(err, remote.ErrUnreachable) {
			r.machines[m.Name].say("%v", err)
			f, err = plan.Facts{Down: true}, nil
		}
		mu.Lock()
		defer mu.Unlock()
		r.input.Machines[m.Name], r.copies[m.Name] = f, copies
		return fault(m.Name, err)
	})
}

// leadName names the master that runs commands for the cluster.
func (r *run) leadName() string {
	if name := r.input.Lead(); name != "" {
		return name
	}
	i := slices.IndexFunc(r.Cluster.Masters, func(m config.Master) bool { return !m.Spare && !slices.Contains(r.Without, m.Name) })
	return r.Cluster.Masters[i].Name
}

func (r *run) lead() machine { return r.machines[r.leadName()] }

// status returns nil if there is none.
func (r *run) status(ctx context.Context) (report *status.Report) {
	if out, _ := r.lead().quiet().hactl(ctx, "", "status", "-o", "json"); json.Unmarshal(out, &report) != nil { // it fails unless all is healthy
		return nil
	}
	return report
}

// A cluster must seem down for downAfter before apply says so. Until then, it is asked every askAgain.
const downAfter, askAgain = time.Minute, 3 * time.Second

// settle returns the report, or a later one if it says that the cluster is down: a master that is busy for
// a moment looks the same.
func (r *run) settle(ctx context.Context, report *status.Report) *status.Report {
	if report == nil || report.Verdict != status.Down {
		return report
	}
	r.lead().say("the cluster does not serve: asking again for up to %v", downAfter)
	fresh := true
	steps.Wait{Every: askAgain, Patience: downAfter}.For(ctx, func(ctx context.Context) bool {
		if !fresh {
			report = cmp.Or(r.status(ctx), report)
		}
		fresh = false
		return report.Verdict != status.Down
	})
	return report
}

func (r *run) change(ctx context.Context) error {
	through, err := r.runStages(ctx)
	if through && err != nil && ctx.Err() == nil { // one worker's failure must not cost the others their volumes
		return errors.Join(err, r.protectVolumes(ctx))
	}
	return err
}

// runStages reports whether all stages have succeeded that are not optional.
func (r *run) runStages(ctx context.Context) (through bool, _ error) {
	if err := r.ask(); err != nil {
		return false, err
	}
	defer r.board.live()() // only now: all questions have been asked
	err := r.prepare(ctx)
	r.board.prepared(err)
	if err != nil {
		return false, err
	}
	if err := r.withCopies(ctx, NamedFiles.bring); err != nil {
		return false, err
	}
	var failed []error
	for _, s := range r.plan.Stages {
		err := r.runStage(ctx, s)
		failed = append(failed, err)
		if err != nil && !s.Optional {
			return false, errors.Join(failed...)
		}
	}
	r.tidy(ctx)
	failed = append(failed, r.withCopies(ctx, NamedFiles.removeOthers)) // only now, when no setting names them
	r.result.setHealth("", nil)
	if r.Adopt != plan.AdoptPlan && r.Adopt != plan.AdoptUndo { // else the cluster is kubeadm's
		r.result.setHealth(r.leadName(), r.settle(ctx, r.status(ctx)))
	}
	return true, errors.Join(failed...)
}

// errOthersFailed ends the tasks that would wait for one that has failed.
var errOthersFailed = errors.New("stopped, because another master has failed")

func (r *run) runStage(ctx context.Context, s plan.Stage) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer r.board.stageEnded()
	if err := r.admit(ctx, s); err != nil {
		return err
	}
	if slices.ContainsFunc(s.Tasks, func(t plan.Task) bool { return t.Action == plan.Bootstrap || t.Action == plan.Restore }) {
		for _, name := range r.plan.Reassigned { // not later, or they would keep an interrupted run from continuing
			r.Forget(name)
		}
		if err := r.Moment.begin(r.input.Lead() == ""); err != nil {
			return err
		}
	}
	parallel := r.Parallel
	if s.Together {
		parallel = len(s.Tasks)
	}
	err := each(parallel, s.Tasks, func(t plan.Task) error {
		finish := r.result.begin(t)
		r.machines[t.Machine].say("%s", t.About)
		err := r.do(ctx, t)
		r.board.finished(t, err, ctx.Err() != nil)
		finish(err)
		if errors.Is(err, errOthersFailed) {
			return nil
		} else if err != nil && s.Together && !errors.Is(err, remote.ErrUnreachable) { // else it goes on, and needs the others
			cancel(errOthersFailed)
		}
		return fault(t.Machine, err)
	})
	if err == nil && len(s.Tasks) > 0 && s.Tasks[0].Action == plan.Restore { // the backup has an old join token
		err = fault(r.leadName(), r.lead().quiet().do(ctx, "token", "rotate", "--yes", "--timeout", "2m")) // all pods are starting
	}
	return err
}

// each calls do for all items, so many side by side, and joins the errors in their order.
func each[T any](parallel int, items []T, do func(T) error) error {
	errs := make([]error, len(items))
	var g errgroup.Group
	g.SetLimit(parallel)
	for i, item := range items {
		g.Go(func() error { errs[i] = do(item); return nil })
	}
	_ = g.Wait()
	return errors.Join(errs...)
}

func fault(machine string, err error) error {
	if err == nil {
		return nil
	}
	return &plan.Fault{Machine: machine, Err: err}
}
