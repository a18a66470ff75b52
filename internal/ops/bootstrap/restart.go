package bootstrap

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/additions/backstop"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Restart restarts units of this master whose binaries were replaced, each in its turn, and
// returns when this master serves. It first waits for any other command that changes this machine.
// Then it rewrites Kubernetes' own files and those units' files, because an older program may not
// know a newer one's flags. If it is interrupted, it can be run again.
func Restart(ctx context.Context, cfg Config, units ...string) error {
	r := newRun(cfg)
	return r.onMaster(ctx, []steps.Step{
		{Name: StepFiles, Do: r.files},
		{Name: StepUnits, Do: func(ctx context.Context) (string, error) {
			if slices.Contains(units, apiServerUnit) {
				return "", r.renderAPIServer(ctx, units)
			}
			return "", r.render(ctx, units)
		}},
		{Name: StepStart, Do: r.start},
		{Name: StepServe, Do: r.serve},
	})
}

// Render only rewrites the files, so that the units have their new flags whenever they start next.
func Render(ctx context.Context, cfg Config, units ...string) error {
	r := newRun(cfg)
	return r.onMaster(ctx, []steps.Step{
		{Name: StepFiles, Do: r.files},
		{Name: StepUnits, Do: func(ctx context.Context) (string, error) { return "", r.render(ctx, units) }},
	})
}

// onMaster runs steps on a machine that is a master, once no other command changes it.
func (r *run) onMaster(ctx context.Context, all []steps.Step) error {
	cfg := r.cfg
	if err := r.awaitJournal(ctx); err != nil {
		return err
	}
	defer r.journal.close()
	err := r.identify() // a command that ran until now may have changed the configuration
	if err != nil {
		return err
	}
	r.journal.Master = r.self.Name
	if err := CheckMaster(cfg.Layout, r.cluster); err != nil {
		return err
	}
	if r.host, err = master.New(r.cluster, r.self.Name, cfg.Layout, r.programs()); err != nil {
		return err
	}
	if err := r.runSteps(ctx, all); err != nil {
		return err
	}
	return r.journal.finish()
}

// CheckMaster refuses if this machine is not a master any more. Otherwise an upgrade that waited for
// hactl leave or reset to end would start the machine's programs again.
func CheckMaster(l layout.Layout, cluster *config.Cluster) error {
	own, err := readLocalState(l, cluster)
	if err == nil && own.Phase != rendezvous.Member {
		err = exitcode.Errorf(exitcode.Refused, "this machine has left its cluster, or was reset")
	}
	return err
}

// awaitJournal opens the journal once no other command has it open.
func (r *run) awaitJournal(ctx context.Context) error {
	for {
		_, err := r.openJournal(CommandBootstrap)
		if !errors.Is(err, steps.ErrLocked) {
			return err
		}
		r.SayWaiting(err.Error())
		if !sleep.For(ctx, pauseTime) {
			return err
		}
	}
}

var apiServerUnit, etcdUnit = systemd.FileName(master.APIServer), systemd.FileName(master.Etcd)

// renderAPIServer updates the API server's unit file, and records that the units must be restarted.
// The new flags need an etcd member of this release. If that was not restarted since hactl was
// upgraded, it comes first. They also need the egress proxy, which cluster.yaml may have gained since
// the last hactl bootstrap.
func (r *run) renderAPIServer(ctx context.Context, units []string) error {
	if address := r.cluster.EtcdLocalAddress(r.self); backstop.Free(address) != nil {
		return exitcode.Errorf(exitcode.Refused, "another process listens on %s, where the API server connects to etcd", address).
			WithHint("find it with `ss -ltnp`, and end it; then run the same command again")
	}
	all, _, err := r.unitFiles(ctx)
	if err != nil {
		return err
	}
	outdated, err := r.cfg.Host.Outdated(map[string][]byte{etcdUnit: all[etcdUnit]})
	if err != nil {
		return err
	}
	want := map[string][]byte{apiServerUnit: all[apiServerUnit]}
	newProxy, err := r.lacksEgress()
	if err != nil {
		return err
	}
	if newProxy {
		for _, name := range egressUnits {
			want[name] = all[name]
		}
		units = slices.Concat(egressUnits, units)
	}
	if len(outdated) > 0 || slices.Contains(r.journal.Restart, etcdUnit) {
		want[etcdUnit] = all[etcdUnit]
		units = append([]string{etcdUnit}, without(slices.Clone(units), etcdUnit)...)
	}
	if err := r.restartLater(units); err != nil {
		return err
	}
	if err := r.cfg.Host.Install(ctx, want); err != nil || !newProxy {
		return err
	}
	return r.cfg.Host.Enable(ctx, egressUnits...)
}

// render updates the files of units, and records that they must be restarted.
func (r *run) render(ctx context.Context, units []string) error {
	all, _, err := r.unitFiles(ctx)
	if err != nil {
		return err
	}
	maps.DeleteFunc(all, func(name string, _ []byte) bool { return !slices.Contains(units, name) })
	if err := r.restartLater(units); err != nil {
		return err
	}
	return r.cfg.Host.Install(ctx, all)
}

// restartLater records that the units must be restarted.
func (r *run) restartLater(units []string) error {
	r.order = units
	for _, u := range units {
		if err := r.journal.mustRestart(u, false); err != nil {
			return err
		}
	}
	return nil
}
