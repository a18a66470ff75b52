package main

import (
	"log/slog"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/agent/repair"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/child"
	"github.com/hactl/hactl/internal/units/staticpod"
	"github.com/hactl/hactl/internal/units/systemd"
)

// The supervisors that a master's units may have.
const (
	supervisorSystemd = "systemd"
	supervisorChild   = "child"
)

func supervisorFlag() cli.Flag {
	return envString("supervisor", "what runs the master's units: systemd, or child for hactl's own supervisor; empty: systemd, with --root child")
}

// systemdRuns reports whether this machine's systemd runs the units of l. This is where --root
// selects the host; below package main a root is only a path prefix.
func systemdRuns(l layout.Layout) bool { return l.Root == "" }

// needsSystemd refuses --root for a command that installs or removes units, except in a dry run.
func needsSystemd(c *cli.Context, hint string) error {
	if systemdRuns(layoutOf(c)) || c.Bool("dry-run") {
		return nil
	}
	return exitcode.Errorf(exitcode.Usage, "--root needs --dry-run: systemd cannot run a master from another root directory").WithHint("%s", hint)
}

// closingManager is a manager that must be closed after use.
type closingManager interface {
	units.Manager
	Close()
}

// managerOf returns the supervisor of this machine's units that the flag names.
func managerOf(c *cli.Context, l layout.Layout, cluster *config.Cluster, log *slog.Logger) (closingManager, error) {
	switch kind := c.String("supervisor"); {
	case kind == supervisorSystemd, kind == "" && systemdRuns(l):
		return systemdManager(l, cluster, log)
	case kind == supervisorChild, kind == "":
		return childManager{child.NewClient(l.SupervisorSocket())}, nil
	default:
		return nil, exitcode.Errorf(exitcode.Usage, "--supervisor %q: want systemd or child", kind).WithHint("%s --help", c.Command.HelpName)
	}
}

// localManager returns the supervisor of the units under l, which it infers from the layout.
func localManager(l layout.Layout, cluster *config.Cluster) (closingManager, error) {
	if systemdRuns(l) {
		return systemdManager(l, cluster, logging.Discard())
	}
	return childManager{child.NewClient(l.SupervisorSocket())}, nil
}

func systemdManager(l layout.Layout, cluster *config.Cluster, log *slog.Logger) (closingManager, error) {
	m, err := systemd.New(systemd.Config{Units: master.UnitNames(cluster), Others: repair.NodeUnits(), Logger: log})
	return staticpod.Host{Manager: m, Layout: l}, err
}

// childManager is a client, which has nothing to close.
type childManager struct{ *child.Client }

func (childManager) Close() {}
