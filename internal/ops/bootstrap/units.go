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
	Socket = "hactl-lb.socket" // keeps accepting connections to the front door while its balancer restarts
)

// Units controls units by their full names.
type Units interface {
	Start(ctx context.Context, name string) error
	Stop(ctx context.Context, name string) error
	Restart(ctx context.Context, name string) error
	Reload(ctx context.Context, name string) error
	State(ctx context.Context, name string) (units.State, error)
}

// Files installs and removes unit files.
type Files interface {
	Changed(want map[string][]byte) ([]string, error)
	Installed(name string) ([]byte, error)
	Rendered() ([]string, error) // the unit files that hactl wrote
	Install(ctx context.Context, want map[string][]byte) error
	Enable(ctx context.Context, names ...string) error
	Disable(ctx context.Context, names ...string) error
	Remove(ctx context.Context, names ...string) error
}

// unitFiles renders this master's units for the running systemd, and returns them with their
// starting order.
func (r *run) unitFiles(ctx context.Context) (map[string][]byte, []string, error) {
	version, err := r.cfg.Systemd.Version(ctx)
	if err != nil {
		return nil, nil, err
	}
	on := systemd.Options{Version: version, NoUserNamespaces: systemd.NoUserNamespaces("")}
	files, err := RenderUnits(r.cluster, r.self.Name, r.cfg.Layout, r.programs(), on)
	if err != nil {
		return nil, nil, err
	}
	want, order := map[string][]byte{}, []string(nil)
	for _, f := range files {
		want[f.Name] = f.Text
		order = append(order, f.Name)
	}
	if r.cluster.HasSpares() && r.card.phase() != rendezvous.Member { // it may turn out to be a spare
		want[Target], err = r.spareTarget()
	}
	return want, order, err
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
	changed, err := r.cfg.Systemd.Changed(want)
	if err != nil {
		return "", err
	}
	if err := r.record(running(changed), want); err != nil {
		return "", err
	}
	for _, folder := range agentFolders(r.cluster, r.cfg.Layout) {
		// The agent can only write to folders that exist when it starts. If one cannot be created,
		// the first backup to it reports why.
		if err := os.MkdirAll(folder, 0o700); err != nil {
			r.Say("%v", err)
		}
	}
	for _, dir := range auditLogDirs(r.cluster) {
		if err := os.MkdirAll(dir, 0o700); err != nil { // the sandbox would not let the API server do it
			return "", fmt.Errorf("apiServer.extraArgs.audit-log-path: %w", err)
		}
	}
	if err := r.cfg.Systemd.Install(ctx, want); err != nil {
		return "", err
	}
	for _, kept := range append(atomicfile.Copies(r.cfg.Layout.Kubernetes()), atomicfile.Copies(r.cfg.Layout.Under(systemd.UnitDir))...) {
		r.Say("%s is a copy of a file that was not hactl's, and was replaced: name it in cluster.yaml if it should apply, or delete it", kept)
	}
	note := fmt.Sprintf("%d of %d unit files written", len(changed), len(want))
	if len(changed) == 0 {
		note = fmt.Sprintf("%d unit files are as they should be", len(want))
	}
	if r.cfg.Layout.Root != "" {
		return note, nil // do not change the host itself
	}
	more, err := r.cfg.Systemd.UseHardwareWatchdog(ctx)
	if more != "" {
		note += "; " + more
	}
	return note, err
}

// record notes in the journal which units need their new files, and which of them can switch
// without a restart.
func (r *run) record(changed []string, want map[string][]byte) error {
	for _, name := range changed {
		have, err := r.cfg.Systemd.Installed(name)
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
