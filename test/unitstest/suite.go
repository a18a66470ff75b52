package unitstest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/testwait"
)

// Limit is how long a single step may take before the test fails.
const Limit = 20 * time.Second

// Factory returns a manager for these units, which has begun to start them in the order given by
// After, and stops at the end of the test.
type Factory func(t *testing.T, units []units.Unit) units.Manager

// Run tests the managers that factory creates.
func Run(t *testing.T, factory Factory) {
	for _, c := range []struct {
		name string
		run  func(t *testing.T, f Factory)
	}{
		{"ActiveOnlyWhenReady", activeOnlyWhenReady},
		{"WithoutNotifyActiveAtOnce", withoutNotify},
		{"OrderedStart", orderedStart},
		{"StartThatFails", startThatFails},
		{"StoppedStaysStopped", stoppedStaysStopped},
		{"RestartAfterKill", restartAfterKill},
		{"RestartOnCommand", restartOnCommand},
		{"ForcedRestartOfTheDeaf", forcedRestart},
		{"StopTimeoutKills", stopTimeout},
		{"MissedWatchdogKillsTheTree", missedWatchdog},
		{"FrozenProcessMissesItsWatchdog", frozen},
		{"OnlyTheMainProcessSpeaks", onlyMainSpeaks},
		{"StopEndsTheWholeTree", stopEndsTree},
		{"UnknownUnit", unknownUnit},
		{"ContextEnds", contextEnds},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(t, factory)
		})
	}
}

func notify(u units.Unit) units.Unit { u.Notify = true; return u }

// state returns the state of one unit.
func state(m units.Manager, unit string) (units.State, error) {
	states, err := m.Units(context.Background())
	if err != nil {
		return units.State{}, err
	}
	for _, s := range states {
		if s.Name == unit {
			return s, nil
		}
	}
	return units.State{}, fmt.Errorf("no unit %s in %+v", unit, states)
}

// await waits until the state of unit satisfies ok, and returns it.
func await(t *testing.T, m units.Manager, unit, what string, ok func(units.State) bool) units.State {
	t.Helper()
	var s units.State
	testwait.For(t, unit+" "+what, Limit, func() error {
		var err error
		if s, err = state(m, unit); err != nil {
			return err
		}
		if !ok(s) {
			return fmt.Errorf("state is %+v", s)
		}
		return nil
	})
	return s
}

func active(s units.State) bool { return s.Active == units.Active && s.MainPID > 0 }

// activeAgain reports whether the unit is active with a different main process than before.
func activeAgain(before units.State) func(units.State) bool {
	return func(s units.State) bool { return active(s) && s.MainPID != before.MainPID }
}

func awaitGone(t *testing.T, pids ...int) {
	t.Helper()
	testwait.For(t, "the end of all processes", Limit, func() error {
		for _, pid := range pids {
			if err := syscall.Kill(pid, 0); err == nil {
				return fmt.Errorf("pid %d lives", pid)
			}
		}
		return nil
	})
}

func do(t *testing.T, what string, f func(ctx context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Limit)
	defer cancel()
	if err := f(ctx); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

func activeOnlyWhenReady(t *testing.T, f Factory) {
	slow := notify(Unit(t, "slow", "-ready", "300ms", "-status", "serving"))
	never := notify(Unit(t, "never"))
	m := f(t, []units.Unit{slow, never})
	do(t, "start slow", func(ctx context.Context) error { return m.Start(ctx, "slow") })
	s, err := state(m, "slow")
	if err != nil || !active(s) || s.Status != "serving" || s.Restarts != 0 || time.Since(s.Since) > time.Minute {
		t.Errorf("after Start: %+v, %v; want active with its status", s, err)
	}
	if s := await(t, m, "never", "runs", func(s units.State) bool { return s.MainPID > 0 }); s.Active != units.Activating {
		t.Errorf("a unit that never said READY=1 is %s, want activating", s.Active)
	}
}

func withoutNotify(t *testing.T, f Factory) {
	u := Unit(t, "plain")
	m := f(t, []units.Unit{u})
	await(t, m, "plain", "active", active)
}

func orderedStart(t *testing.T, f Factory) {
	first := notify(Unit(t, "first", "-ready", "400ms"))
	second := Unit(t, "second")
	second.After = []string{"first"}
	m := f(t, []units.Unit{second, first})
	s2 := await(t, m, "second", "active", active)
	s1, err := state(m, "first")
	if err != nil || !active(s1) || s1.Since.After(s2.Since) {
		t.Errorf("second is active since %v, first: %+v, %v; want first before it", s2.Since, s1, err)
	}
}

func startThatFails(t *testing.T, f Factory) {
	u := notify(Unit(t, "bad", "-exit", "7", "-after", "50ms"))
	m := f(t, []units.Unit{u})
	ctx, cancel := context.WithTimeout(t.Context(), Limit)
	defer cancel()
	err := m.Start(ctx, "bad")
	if err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), "exit status 7") {
		t.Errorf("Start = %v, want an error with the exit status", err)
	}
	await(t, m, "bad", "is tried again", func(s units.State) bool {
		return s.Restarts >= 3 && s.LastExit == "exit status 7"
	})
}

func stoppedStaysStopped(t *testing.T, f Factory) {
	u := notify(Unit(t, "u", "-ready", "0s"))
	m := f(t, []units.Unit{u, Unit(t, "other")})
	before := await(t, m, "u", "active", active)
	do(t, "stop", func(ctx context.Context) error { return m.Stop(ctx, "u") })
	s, err := state(m, "u")
	if err != nil || s.Active != units.Inactive || s.MainPID != 0 || s.LastExit != "exit status 0" {
		t.Errorf("after Stop: %+v, %v; want inactive without a process", s, err)
	}
	awaitGone(t, before.MainPID)
	if err := m.Signal(t.Context(), "u", syscall.SIGHUP); !errors.Is(err, units.ErrNotRunning) {
		t.Errorf("Signal to a stopped unit = %v, want ErrNotRunning", err)
	}
	do(t, "stop again", func(ctx context.Context) error { return m.Stop(ctx, "u") })
	// The other one is restarted in the meantime, this one must not be.
	other := await(t, m, "other", "active", active)
	do(t, "kill other", func(ctx context.Context) error { return m.Signal(ctx, "other", syscall.SIGKILL) })
	await(t, m, "other", "active again", activeAgain(other))
	if s, err := state(m, "u"); err != nil || s.Active != units.Inactive {
		t.Errorf("later: %+v, %v; want still inactive", s, err)
	}
	do(t, "start", func(ctx context.Context) error { return m.Start(ctx, "u") })
	if s, err := state(m, "u"); err != nil || !activeAgain(before)(s) {
		t.Errorf("after Start: %+v, %v; want active", s, err)
	}
}

func restartAfterKill(t *testing.T, f Factory) {
	u := notify(Unit(t, "u", "-ready", "0s"))
	m := f(t, []units.Unit{u})
	before := await(t, m, "u", "active", active)
	do(t, "signal", func(ctx context.Context) error { return m.Signal(ctx, "u", syscall.SIGKILL) })
	s := await(t, m, "u", "active again", activeAgain(before))
	if s.Restarts != 1 || s.LastExit != "signal: killed" {
		t.Errorf("after SIGKILL: %+v, want 1 restart, signal: killed", s)
	}
	awaitGone(t, before.MainPID)
}

func restartOnCommand(t *testing.T, f Factory) {
	u := notify(Unit(t, "u", "-ready", "100ms"))
	m := f(t, []units.Unit{u})
	before := await(t, m, "u", "active", active)
	do(t, "restart", func(ctx context.Context) error { return m.Restart(ctx, "u", false) })
	s, err := state(m, "u")
	if err != nil || !activeAgain(before)(s) || s.LastExit != "exit status 0" {
		t.Errorf("after Restart: %+v, %v; want active again, and a clean exit before", s, err)
	}
	do(t, "stop", func(ctx context.Context) error { return m.Stop(ctx, "u") })
	do(t, "restart of a stopped unit", func(ctx context.Context) error { return m.Restart(ctx, "u", false) })
	await(t, m, "u", "active", active)
}

func forcedRestart(t *testing.T, f Factory) {
	u := notify(Unit(t, "u", "-ready", "0s", "-ignore-term"))
	u.StopTimeout = time.Second // would show in LastExit
	m := f(t, []units.Unit{u})
	before := await(t, m, "u", "active", active)
	do(t, "freeze", func(ctx context.Context) error { return m.Signal(ctx, "u", syscall.SIGSTOP) })
	do(t, "restart", func(ctx context.Context) error { return m.Restart(ctx, "u", true) })
	s, err := state(m, "u")
	if err != nil || !activeAgain(before)(s) || s.LastExit != "signal: killed" {
		t.Errorf("after a forced Restart: %+v, %v", s, err)
	}
}

func stopTimeout(t *testing.T, f Factory) {
	u := notify(Unit(t, "u", "-ready", "0s", "-ignore-term"))
	u.StopTimeout = 300 * time.Millisecond
	m := f(t, []units.Unit{u})
	before := await(t, m, "u", "active", active)
	do(t, "stop", func(ctx context.Context) error { return m.Stop(ctx, "u") })
	s, err := state(m, "u")
	if err != nil || s.MainPID != 0 || !strings.Contains(s.LastExit, "killed") {
		t.Errorf("after Stop: %+v, %v; want killed", s, err)
	}
	awaitGone(t, before.MainPID)
}
