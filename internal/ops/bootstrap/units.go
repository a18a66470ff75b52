package bootstrap

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/hactl/hactl/internal/base/atomicfile"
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
func (r *run) unitFiles(ctx context.Context) (map[string][]byte, []string, error) {
	cluster, err := r.supervised(ctx)
	if err != nil {
		return nil, nil, err
	}
	plan, err := Plan(cluster, r.self.Name, r.cfg.Layout, r.programs())
	if err != nil {
		return nil, nil, err
	}
	if r.cluster.HasSpares() && r.card.phase() != rendezvous.Member {
		// It may turn out to be a spare, whose boot must not start a member.
		plan.Description, plan.Only = "hactl: a spare of cluster "+r.cluster.Name, []string{master.Agent}
	}
	files, err := r.cfg.Host.Render(ctx, plan)
	var order []string
	for _, f := range files {
		order = append(order, f.Name)
	}
	return units.ByName(files), order, err
}

// units installs the unit files. They are enabled later, when this machine may be a member;
// otherwise its next boot would start units that refuse to run. Units whose files change are
// recorded, to be restarted in their turn.
func (r *run) units(ctx context.Context) (string, error) {
	want, order, err := r.unitFiles(ctx)
	if err != nil {
		return "", err
	}
	r.order = order
	if err := r.pinKubernetes(ctx); err != nil {
		return "", err
	}
	changed, err := r.cfg.Host.Outdated(want)
	if err != nil {
		return "", err
	}
	if err := r.record(running(changed), want); err != nil {
		return "", err
	}
	for _, directory := range agentDirs(r.cluster, r.cfg.Layout) {
		// The agent can only write to directories that exist when it starts. If one cannot be created,
		// the first backup to it reports why.
		if err := os.MkdirAll(directory, 0o700); err != nil {
			r.Say("%v", err)
		}
	}
	for _, dir := range auditLogDirs(r.cluster) {
		if err := os.MkdirAll(dir, 0o700); err != nil { // the sandbox would not let the API server do it
			return "", fmt.Errorf("apiServer.extraArgs.audit-log-path: %w", err)
		}
	}
	if err := r.prioritize(ctx); err != nil {
		return "", err
	}
	if err := r.cfg.Host.Install(ctx, want); err != nil {
		return "", err
	}
	for _, kept := range append(atomicfile.Copies(r.cfg.Layout.Kubernetes()), atomicfile.Copies(r.cfg.Layout.Under(systemd.UnitDir))...) {
		r.Say("%s is a copy of a file that was not hactl's, and was replaced: name it in cluster.yaml if it should apply, or delete it", kept)
	}
	note := fmt.Sprintf("%d of %d unit files written", len(changed), len(want))
	if len(changed) == 0 {
		note = fmt.Sprintf("%d unit files are as they should be", len(want))
	}
	machine, whole := r.cfg.Host.(machineHost)
	if !whole {
		return note, nil
	}
	more, err := machine.UseHardwareWatchdog(ctx)
	if more != "" {
		note += "; " + more
	}
	return note, err
}

// record notes in the journal which units need their new files, and which of them can switch
// without a restart.
func (r *run) record(changed []string, want map[string][]byte) error {
	for _, name := range changed {
		have, err := r.cfg.Host.Installed(name)
		if err != nil {
			return err
		}
		inPlace := name == systemd.FileName(master.Balancer) && sameButFingerprint(have, want[name])
		if err := r.journal.mustRestart(name, inPlace); err != nil {
			return err
		}
	}
	return nil
}

// running returns the units among the names that have processes.
func running(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == Target })
}
