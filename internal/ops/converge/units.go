package converge

import (
	"context"
	"fmt"
	"os"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Unit files that are not services.
const (
	Target = "hactl.target"    // starts, stops and restarts all units
	Socket = "hactl-lb.socket" // keeps accepting connections while the balancer restarts
)

// unitFiles renders this master's units for its host, and returns them with their starting order.
func (m *Master) unitFiles(ctx context.Context) (map[string][]byte, []string, error) {
	cluster, err := m.supervised(ctx)
	if err != nil {
		return nil, nil, err
	}
	plan, err := Plan(cluster, m.Self.Name, m.Layout, m.programs())
	if err != nil {
		return nil, nil, err
	}
	if m.Cluster.HasSpares() && m.Phase() != rendezvous.Member {
		// This machine may turn out to be a spare, whose boot must not start a member.
		plan.Description, plan.Only = "hactl: a spare of cluster "+m.Cluster.Name, []string{master.Agent}
	}
	files, err := m.Host.Render(ctx, plan)
	var order []string
	for _, f := range files {
		order = append(order, f.Name)
	}
	return units.ByName(files), order, err
}

// units installs the unit files. They are enabled later, when this machine may be a member;
// otherwise its next boot would start units that refuse to run. Units whose files change are
// recorded, to be restarted in their turn.
func (m *Master) units(ctx context.Context) (string, error) {
	_, order, err := m.unitFiles(ctx)
	if err != nil {
		return "", err
	}
	m.order = order
	if err := m.pinKubernetes(ctx); err != nil {
		return "", err
	}
	want, _, err := m.unitFiles(ctx) // a unit depends on who may run its program, which is now another file
	if err != nil {
		return "", err
	}
	changed, err := m.Host.Outdated(want)
	if err != nil {
		return "", err
	}
	if err := m.record(changed, want); err != nil {
		return "", err
	}
	for _, directory := range agentDirs(m.Cluster, m.Layout) {
		// The agent can only write to directories that exist when it starts. If a directory cannot be created,
		// the first backup there reports why.
		if err := os.MkdirAll(directory, 0o700); err != nil {
			m.Say("%v", err)
		}
	}
	for _, dir := range auditLogDirs(m.Cluster) {
		if err := os.MkdirAll(dir, 0o700); err != nil { // the sandbox would not let the API server make the directory
			return "", fmt.Errorf("apiServer.extraArgs.audit-log-path: %w", err)
		}
	}
	if _, whole := m.Host.(machineHost); whole && m.Cluster.MastersAreNodes() {
		if err := systemd.MakeKubeletDir(m.Layout); err != nil { // a failure must not hold up a repair; the node's step fails later
			m.Say("%v", err)
		}
	}
	if err := m.prioritize(ctx); err != nil {
		return "", err
	}
	if err := m.Host.Install(ctx, want); err != nil {
		return "", err
	}
	for _, kept := range append(atomicfile.Copies(m.Layout.Kubernetes()), atomicfile.Copies(m.Layout.Under(systemd.UnitDir))...) {
		m.Say("%s is a copy of a file that was not hactl's, and was replaced: name it in cluster.yaml if it should apply, or delete it", kept)
	}
	note := fmt.Sprintf("%d of %d unit files written", len(changed), len(want))
	if len(changed) == 0 {
		note = fmt.Sprintf("%d unit files are as they should be", len(want))
	}
	machine, whole := m.Host.(machineHost)
	if !whole {
		return note, nil
	}
	more, err := machine.UseHardwareWatchdog(ctx)
	if more != "" {
		note += "; " + more
	}
	return note, err
}

// Enable makes all units start at boot, once this machine may be a member.
func (m *Master) Enable(ctx context.Context) error {
	if m.Cluster.HasSpares() { // until now only the agent would have started at boot
		want, _, err := m.unitFiles(ctx)
		if err == nil {
			err = m.Host.Install(ctx, want)
		}
		if err != nil {
			return err
		}
	}
	return m.Host.Enable(ctx, m.order...)
}

// Emulate records which release Kubernetes' components emulate, and rewrites units that were written without that.
func (m *Master) Emulate(ctx context.Context, want config.Emulation) error {
	m.Cluster.Kubernetes.Emulation = want
	if err := config.RecordEmulation(m.Layout, want); err != nil || m.order == nil {
		return err
	}
	_, err := m.units(ctx)
	return err
}

// record notes in the journal which units need their new files, and which of them can switch
// without a restart.
func (m *Master) record(changed []string, want map[string][]byte) error {
	for _, name := range changed {
		if name == Target { // the target has no processes
			continue
		}
		have, err := m.Host.Installed(name)
		if err != nil {
			return err
		}
		inPlace := name == systemd.FileName(master.Balancer) && sameButFingerprint(have, want[name])
		if err := m.Journal.MustRestart(name, inPlace); err != nil {
			return err
		}
	}
	return nil
}
