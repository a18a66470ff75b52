package repair

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
)

// fakeSupervisor is a supervisor whose units may have successors. It records its commands.
type fakeSupervisor struct {
	units.Manager
	succeedErr error
	calls      []string
}

func (f *fakeSupervisor) Succeed(_ context.Context, unit string) error {
	f.calls = append(f.calls, "succeed "+unit)
	return f.succeedErr
}

func (f *fakeSupervisor) Restart(_ context.Context, unit string, _ bool) error {
	f.calls = append(f.calls, "restart "+unit)
	return nil
}

// When the watchdog restarts a balancer only because of a leak, no client has to wait.
func TestALeakingBalancerIsReplacedWithoutInterruption(t *testing.T) {
	for what, c := range map[string]struct {
		unit       string
		force      bool
		succeedErr error
		want       []string
	}{
		"leaks":                  {master.Balancer, false, nil, []string{"succeed hactl-lb"}},
		"leaks, no successor":    {master.Balancer, false, errors.New("none"), []string{"succeed hactl-lb", "restart hactl-lb"}},
		"hangs":                  {master.Balancer, true, nil, []string{"restart hactl-lb"}},
		"another unit that does": {master.Etcd, false, nil, []string{"restart hactl-etcd"}},
	} {
		f := &fakeSupervisor{succeedErr: c.succeedErr}
		if err := (&supervisor{Manager: f}).Restart(t.Context(), c.unit, c.force); err != nil || !slices.Equal(f.calls, c.want) {
			t.Errorf("%s: %v, %q, want %q", what, err, f.calls, c.want)
		}
	}
}

func (f *fakeSupervisor) Units(context.Context) ([]units.State, error) {
	return []units.State{
		{Name: "runs", MainPID: 7, Active: units.Active},
		{Name: "stops", MainPID: 8, Active: units.Deactivating},
	}, nil
}

// A process that is being stopped answers no probes, which must not count against the next one.
func TestUnitsBeingStoppedAreNotWatched(t *testing.T) {
	s := &supervisor{Manager: &fakeSupervisor{}}
	got, err := s.Processes(t.Context())
	if err != nil || got["runs"].PID != 7 || got["stops"].PID != 0 {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestWatchdogIsAlive(t *testing.T) {
	w := &Watchdog{policy: config.Default().Watchdog}
	if err := w.Alive(t.Context()); err != nil {
		t.Errorf("before the first round: %v", err)
	}
	long := time.Now().Add(-time.Minute)
	w.supervisor.asked.Store(&long)
	if err := w.Alive(t.Context()); !errors.Is(err, errStuck) {
		t.Errorf("no round for a minute: %v, want errStuck", err)
	}
	now := time.Now()
	w.supervisor.asked.Store(&now)
	if err := w.Alive(t.Context()); err != nil {
		t.Errorf("a round just now: %v", err)
	}
}
