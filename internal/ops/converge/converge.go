package converge

import (
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/internal/backup/checkpoint"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
)

// InstallSteps write the files and units of a master that has the configuration and the cluster's keys.
func (m *Master) InstallSteps() []steps.Step {
	return []steps.Step{{Name: journal.StepFiles, Do: m.files}, {Name: journal.StepUnits, Do: m.units}}
}

// StartSteps make a master serve once its etcd member votes, and make the master a node if mastersAsNodes says so.
func (m *Master) StartSteps() []steps.Step {
	return []steps.Step{{Name: journal.StepStart, Do: m.start}, {Name: journal.StepServe, Do: m.serve}, {Name: journal.StepNode, Do: m.node}}
}

// A Goal is a desired state of a master, for Run. It returns the steps that lead there.
type Goal func(*Master) []steps.Step

// Installed is the Goal of a master that has its certificates, binaries and unit files, beside another installer's
// running programs. The master has no kubeconfigs of its own yet, and its units are neither enabled nor started.
func Installed(m *Master) []steps.Step {
	return []steps.Step{
		{Name: journal.StepFiles, Do: func(context.Context) (string, error) { return "", m.master.WriteSharedFiles() }},
		{Name: journal.StepUnits, Do: m.units},
	}
}

// Written is the Goal of a master that has all the files which its programs read.
func Written(m *Master) []steps.Step { return []steps.Step{{Name: journal.StepFiles, Do: m.files}} }

// Started is a master on which the named, installed units run in place of another program, whatever the other
// units do. They start as soon as vacate has stopped that program: by then the lock is held and the journal is
// written, so that neither can hold them up. They are never restarted.
func Started(vacate func(context.Context) error, units ...string) Goal {
	return func(m *Master) []steps.Step {
		return []steps.Step{{Name: journal.StepStart, Do: func(ctx context.Context) (string, error) {
			if err := vacate(ctx); err != nil {
				return "", err
			}
			for _, unit := range units {
				if err := m.Host.Start(ctx, unit); err != nil {
					return "", err
				}
			}
			return "", nil
		}}}
	}
}

// Rendered is a master on which the named units get their current flags whenever they start next.
func Rendered(units ...string) Goal {
	return func(m *Master) []steps.Step {
		return []steps.Step{
			{Name: journal.StepFiles, Do: m.files},
			{Name: journal.StepUnits, Do: func(ctx context.Context) (string, error) { return "", m.render(ctx, units) }},
		}
	}
}

// Restarted is a master that serves with new processes of the named units, whose binaries were replaced.
// Their files are rewritten first, because an older program may not know a newer release's flags.
func Restarted(units ...string) Goal {
	return func(m *Master) []steps.Step {
		render := m.render
		if slices.Contains(units, apiServerUnit) {
			render = m.renderAPIServer
		}
		return []steps.Step{
			{Name: journal.StepFiles, Do: m.files},
			{Name: journal.StepUnits, Do: func(ctx context.Context) (string, error) { return "", render(ctx, units) }},
			{Name: journal.StepStart, Do: m.start},
			{Name: journal.StepServe, Do: m.serve},
		}
	}
}

// Wanted is what a command wants of the master besides what the configuration says. The zero value wants nothing else.
type Wanted struct {
	// KeepAddons means that the essential add-ons stay, even if the configuration disables them. So nobody is asked.
	KeepAddons bool
	// NodeOptional means that the control plane is wanted even without its node. The node's faults only warn, and
	// Kubernetes' components first run under systemd.
	NodeOptional bool
	// FromBackup means that the data and the configuration are a backup's. Neither the version of Kubernetes that ran
	// here nor the state of a running kubelet counts any more, and the caller keeps a copy of the previous configuration.
	FromBackup bool
}

// AsRepair adds what every command wants that brings a control plane back: neither a question nor the node delays the repair.
func (w Wanted) AsRepair() Wanted {
	w.KeepAddons, w.NodeOptional = true, true
	return w
}

// Run is a whole command that converges a machine which is a master already. It first waits for any
// other command that changes this machine. Nobody is there to be asked, so the add-ons stay.
func Run(ctx context.Context, cfg Config, goal Goal) error {
	return run(ctx, cfg, goal, local.CheckMaster)
}

// RunAny is Run for a machine that need not have a member yet, as during its adoption.
func RunAny(ctx context.Context, cfg Config, goal Goal) error {
	return run(ctx, cfg, goal, func(layout.Layout, *config.Cluster) error { return nil })
}

func run(ctx context.Context, cfg Config, goal Goal, check func(layout.Layout, *config.Cluster) error) error {
	m := New(cfg)
	m.Wanted.KeepAddons = true
	if err := m.awaitJournal(ctx); err != nil {
		return err
	}
	defer m.Close()
	err := m.Identify() // a command that ran until now may have changed the configuration
	if err == nil {
		err = m.CheckAddress()
	}
	if err != nil {
		return err
	}
	m.Journal.Master = m.Self.Name
	// A pending restore has stopped the units, and needs its journal.
	if change, pending := checkpoint.Pending(m.Layout); pending && change.Stage != checkpoint.Undone {
		return exitcode.Errorf(exitcode.Refused, "a restore, or its undoing, is unfinished on this machine").
			WithHint("repeat hactl restore, or hactl restore --undo")
	}
	if err := check(m.Layout, m.Cluster); err != nil {
		return err
	}
	if m.master, err = master.New(m.Cluster, m.Self.Name, m.Layout, m.programs()); err != nil {
		return err
	}
	if err := m.RunSteps(ctx, goal(m)); err != nil {
		return err
	}
	return m.Journal.Finish()
}

// awaitJournal opens the journal once no other command has the journal open.
func (m *Master) awaitJournal(ctx context.Context) error {
	locked := func(err error) bool { return errors.Is(err, steps.ErrLocked) }
	return steps.Wait{Every: pauseTime, Passing: locked, Say: m.SayWaiting}.Retry(ctx, func(context.Context) error {
		_, err := m.OpenJournal(journal.CommandBootstrap)
		return err
	})
}

// files writes the master's certificates, and the files that its programs read.
func (m *Master) files(context.Context) (string, error) {
	if err := m.master.WriteFiles(); err != nil {
		return "", err
	}
	return "certificates and files are in place", nil
}
