package apply

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Run applies the file. The Result is also valid with an error.
func Run(ctx context.Context, cfg Config) (*Result, error) {
	cfg.Parallel = cmp.Or(cfg.Parallel, DefaultParallel)
	r := newRun(&cfg)
	defer r.releases.close()
	return r.result, r.result.fail(r.take(ctx, r.phases()))
}

// phase is a row of the list below. Its condition is only evaluated in its turn, so it may read earlier results.
type phase struct {
	name string
	when func() bool
	do   func(context.Context) error
}

// phases lists all that a run does, in order. The first error ends the run.
func (r *run) phases() []phase {
	var (
		always       = func() bool { return true }
		dryRun       = func() bool { return r.DryRun }
		realRun      = func() bool { return !r.DryRun }
		withTasks    = func() bool { return realRun() && len(r.plan.Stages) > 0 }
		withoutTasks = func() bool { return realRun() && len(r.plan.Stages) == 0 }
		partlyFailed = func() bool { return r.stages.failures != nil }
	)
	return []phase{
		{"log in", always, r.fleet.logIn},
		{"lock", realRun, r.lock.take},

		{"survey the masters", always, r.survey.masters},
		{"survey the other machines", always, r.survey.others},
		{"survey the cluster", always, r.survey.cluster},
		{"look for a running cluster", always, r.survey.findRunningCluster},

		{"plan", always, r.proposal.make},
		{"check the add-ons", always, r.addons.check},
		{"show the plan", always, just(r.proposal.show)},
		{"predict refusals", dryRun, r.checks.predict},
		{"ask", withTasks, r.proposal.ask},

		{"begin the summary", withTasks, just(r.board.live)}, // only after the plan's question, which needs the terminal
		{"upload and check", withTasks, r.checks.prepare},
		{"copy the named files", withTasks, r.stages.bringCopies}, // the first change
		{"carry out the tasks", withTasks, r.stages.runAll},
		{"clean up", withTasks, r.stages.cleanUp},
		{"take the health", withTasks, r.health.afterTasks},
		{"end the summary", withTasks, just(r.board.endLive)},
		{"recheck the health", withoutTasks, r.health.recheck},
		{"report optional failures", partlyFailed, r.endAfterVolumes},
		{"note that the machines are done", always, just(func() { r.result.MachinesDone = true })},

		{"volumes", realRun, r.volumes.protect},
		{"add-ons and releases", always, r.addons.apply},
		{"await the early workers", realRun, r.joins.awaitWorkers},
		{"await the add-ons", realRun, r.health.finish},
	}
}

// just makes a phase of what cannot fail.
func just(do func()) func(context.Context) error {
	return func(context.Context) error { do(); return nil }
}

// take goes through the phases. Those after the lock end if the lock is lost.
func (r *run) take(ctx context.Context, phases []phase) error {
	defer r.lock.release()
	defer r.board.endLive()
	for _, p := range phases {
		if !p.when() {
			continue
		}
		if err := p.do(r.lock.guard(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// endAfterVolumes returns the failures that have not stopped the stages. One worker's failure must not cost the others their volumes.
func (r *run) endAfterVolumes(ctx context.Context) error {
	if ctx.Err() != nil {
		return r.stages.failures
	}
	return errors.Join(r.stages.failures, r.volumes.protect(ctx))
}

// run has the parts that carry out the phases. No part knows the run.
type run struct {
	*Config
	board  *board
	result *Result
	plan   *plan.Plan

	fleet    *fleet
	lock     *lock
	survey   *survey
	proposal *proposal
	checks   *checks
	stages   *stages
	joins    *joins
	volumes  *volumes
	addons   *addonSync
	releases *releases
	health   *health
}

// newRun gives each part what it reads. The survey fills found and lead, and the proposal fills p, before a later phase reads them.
func newRun(cfg *Config) *run {
	board, result := newBoard(cfg.Progress, cfg.Cluster, cfg.Verbose), newResult(*cfg)
	board.adapt = cfg.Adapt
	fleet, found, lead, p := newFleet(cfg, board), newFindings(cfg.Desired), &leadMaster{}, &plan.Plan{}
	machines := fleet.machines
	joins := &joins{Config: cfg, machines: machines, found: found, lead: lead, plan: p}
	tasks := &tasks{Config: cfg, machines: machines, found: found, lead: lead, joins: joins, result: result}
	releases := &releases{Config: cfg, lead: lead, plan: p, result: result}
	return &run{
		Config: cfg, board: board, result: result, plan: p, fleet: fleet, joins: joins, releases: releases,

		lock:     &lock{Config: cfg, fleet: fleet},
		survey:   &survey{Config: cfg, fleet: fleet, found: found, lead: lead},
		proposal: &proposal{Config: cfg, found: found, plan: p, board: board, result: result},
		checks:   &checks{Config: cfg, machines: machines, found: found, plan: p, board: board, result: result},
		stages:   &stages{Config: cfg, machines: machines, found: found, lead: lead, plan: p, tasks: tasks, board: board, result: result},
		volumes:  &volumes{Config: cfg, machines: machines, found: found, lead: lead, plan: p, result: result},
		addons:   &addonSync{Config: cfg, found: found, lead: lead, plan: p, releases: releases, result: result},
		health:   &health{Config: cfg, found: found, lead: lead, result: result},
	}
}

// Config is what Run needs. All phases read it, and none changes it, except to render the charts of Addons.
type Config struct {
	plan.Desired
	Host     func(config.Machine) remote.Runner
	Identity []byte  // the key of Desired.Backup
	Moment   *Moment // from which Desired.Backup was made; nil: the backup is ordinary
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
	// Forget makes a context of Desired.Contexts accept other keys.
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
	ReleaseURL                                                                     string   // a mirror of Kubernetes' releases; empty: the official server
}

// DefaultParallel is the default of Config.Parallel.
const DefaultParallel = 32

// withAddons reports whether the run deals with the user's add-ons. A restore brings back those of its backup, which
// fit its data, and an adoption changes nothing in the cluster.
func (c *Config) withAddons() bool { return c.Backup == nil && c.Adopt == "" }

func (c *Config) isNode(m config.Machine) bool { return !m.Master || c.Cluster.MastersAreNodes() }

// filesOf returns the files that a machine gets.
func (c *Config) filesOf(name string) NamedFiles {
	_, isMaster := c.Cluster.MasterByName(name)
	n := c.Files.on(isMaster)
	n.keepsOld = n.keepsOld || c.Backup != nil
	return n
}

// uploadsFor returns the local files that the tasks need on their machine.
func (c *Config) uploadsFor(tasks []plan.Task) (files []plan.File) {
	for _, t := range tasks {
		for _, p := range t.Packages {
			files = append(files, p.File)
		}
		files = append(files, t.Images...)
		if t.Action == plan.Restore {
			files = append(files, c.Backup.File)
		}
	}
	return files
}

// joinFlags returns the flags for hactl join on a worker. Its checks run before the worker knows the cluster's settings for its kubelet.
func (c *Config) joinFlags(name string) []string {
	flags := slices.Concat(c.Flags.Join, c.Flags.Preflight)
	for _, waived := range [][2]string{{"failSwapOn", "Swap"}, {"failCgroupV1", "Cgroups"}} {
		if fails, set := c.Cluster.TuningOf(name).Kubelet[waived[0]].(bool); set && !fails {
			flags = append(flags, "--ignore-preflight="+waived[1])
		}
	}
	return flags
}

// forUpgrade returns the flags for hactl upgrade. It leaves out the checks that only the other kind of upgrade has.
func (f Flags) forUpgrade(ofHactl bool) []string {
	args := slices.Clone(f.Upgrade)
	for _, name := range f.Ignore {
		among := func(names ...string) bool { return slices.Contains(names, strings.ToLower(name)) }
		if among("all", "agents", "cluster", "backup") || among("etcd", "package") == ofHactl {
			args = append(args, "--ignore", name)
		}
	}
	return args
}
