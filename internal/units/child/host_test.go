package child

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/unitstest"
)

// Bootstrap installs all units, but starts etcd alone: the others may only run once it is a voter.
func TestAHostStartsOnlyWhatItIsAskedTo(t *testing.T) {
	ctx, l := t.Context(), layout.Layout{Root: shortDir(t)}
	must.Do(t, os.MkdirAll(l.State(), 0o700))
	h := NewHost(l, func(context.Context) error {
		running(t, Config{Socket: l.SupervisorSocket(), NotifySocket: l.NotifySocket()})
		return nil
	})
	install := func(all ...units.Unit) []string {
		t.Helper()
		plan := units.Plan{Layout: l, Target: "all.target"}
		for _, u := range all {
			plan.Services = append(plan.Services, units.Service{Unit: u})
		}
		files, err := h.Render(ctx, plan)
		outdated, err2 := h.Outdated(units.ByName(files))
		must.Do(t, errors.Join(err, err2, h.Install(ctx, units.ByName(files))))
		return outdated
	}
	state := func(name string) units.State {
		t.Helper()
		return must.Get(h.State(ctx, name))(t)
	}
	first, second := unitstest.Unit(t, "first"), unitstest.Unit(t, "second")
	second.After = []string{"first"}
	if outdated := install(first, second); len(outdated) != 2 {
		t.Errorf("outdated on an empty host: %v", outdated)
	}
	if _, err := h.State(ctx, "kubelet.service"); !errors.Is(err, units.ErrNoUnit) {
		t.Errorf("a unit that is not installed: %v", err)
	}
	must.Do(t, errors.Join(h.Stop(ctx, "first"), h.Start(ctx, "first.service")))
	before := state("first")
	if before.Active != units.Active || state("second").Active != units.Inactive {
		t.Errorf("after one start: %+v, %+v", before, state("second"))
	}
	if err := h.Start(ctx, "all.target"); err != nil || state("second").Active == units.Inactive || state("first").MainPID != before.MainPID {
		t.Errorf("after the target's start: %v, %+v, %+v", err, state("first"), state("second"))
	}

	first.Env = append(first.Env, "CHANGED=1")
	if outdated := install(first, second); !slices.Equal(outdated, []string{"first.service"}) || state("first").MainPID != before.MainPID {
		t.Errorf("after installing a change: outdated %v, %+v", outdated, state("first"))
	}
	if err := h.Restart(ctx, "first", false); err != nil || state("first").MainPID == before.MainPID {
		t.Errorf("after a restart: %v, %+v", err, state("first"))
	}
}
