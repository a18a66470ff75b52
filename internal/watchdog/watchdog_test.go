package watchdog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newDog returns a watchdog that finds no process stopped: the pids of the tests are made up.
func newDog(t *testing.T, cfg Config) *Watchdog {
	t.Helper()
	dog := must.Get(New(cfg))(t)
	dog.stopped = func(int) Reason { return "" }
	return dog
}

// start runs dog until stop is called.
func start(t *testing.T, dog *Watchdog) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); _ = dog.Run(ctx) }()
	return func() {
		cancel()
		<-done
	}
}

func TestNewRefuses(t *testing.T) {
	ok := func() Config { return Config{Supervisor: &world{}, Targets: []Target{{Unit: "a"}}} }
	if _, err := New(ok()); err != nil {
		t.Fatalf("before any change: %v", err)
	}
	for want, change := range map[string]func(*Config){
		"no supervisor given":                        func(c *Config) { c.Supervisor = nil },
		`target "": empty or given twice`:            func(c *Config) { c.Targets = []Target{{}} },
		`target "a": empty or given twice`:           func(c *Config) { c.Targets = append(c.Targets, Target{Unit: "a"}) },
		`target a needs "etcd", which is no depende`: func(c *Config) { c.Targets[0].Needs = []string{"etcd"} },
		"watchdog.every: 1ms is too small":           func(c *Config) { c.Policy.Every = time.Millisecond },
		"watchdog.timeout: -1s is too small":         func(c *Config) { c.Policy.Timeout = -time.Second },
		"watchdog.fall: -1 is too small":             func(c *Config) { c.Policy.Fall = -1 },
		"watchdog.rise: -1 is too small":             func(c *Config) { c.Policy.Rise = -1 },
		"watchdog.grace: -1ns is too small":          func(c *Config) { c.Policy.Grace = -1 },
		"watchdog.budget: -2 is too small":           func(c *Config) { c.Policy.Budget = -2 },
		"watchdog.window: -1m0s is too small":        func(c *Config) { c.Policy.Window = -time.Minute },
		"shorter than the first pause":               func(c *Config) { c.Policy.Window = time.Second },
	} {
		cfg := ok()
		change(&cfg)
		if _, err := New(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New = %v, want %q in it", err, want)
		}
	}
	_, err := New(Config{Policy: Policy{Fall: -1}, Targets: []Target{{Unit: "a", Needs: []string{"x"}}}})
	for _, want := range []string{"fall", "no supervisor", `needs "x"`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New = %v, want all faults at once, %q too", err, want)
		}
	}
}

func TestPolicyOfTheConfiguration(t *testing.T) {
	got := PolicyOf(config.Watchdog{Every: 1, Timeout: 2, Fall: 3, Window: 4, Budget: 5})
	if got.Every != 1 || got.Timeout != 2 || got.Fall != 3 || got.Window != 4 || got.Budget != 5 {
		t.Errorf("PolicyOf = %+v", got)
	}
	d := Policy{}.withDefaults()
	if err := d.validate(); err != nil || d.Every != time.Second || d.Timeout != 2*time.Second || d.Fall != 3 || d.Window != 10*time.Minute || d.Budget != 5 {
		t.Errorf("defaults %+v, %v; want those of config.Watchdog", d, err)
	}
}

// With the defaults and with jitter, a hung API server is found and restarted within 10 s.
func TestDefaultsFindAHungProcessInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(map[string]Process{"a": {PID: 1}})
		dog := newDog(t, Config{Supervisor: w, Targets: []Target{{Unit: "a", Probe: w.check("a")}}})
		stop := start(t, dog)
		<-time.After(time.Minute)
		w.mu.Lock()
		w.says["a"] = "timeout"
		w.mu.Unlock()
		began := time.Now()
		for restarted := false; !restarted; {
			s, changed := dog.Status()
			restarted = len(s.Units[0].Restarts) > 0
			if !restarted {
				<-changed
			}
		}
		if took := time.Since(began); took > 8*time.Second {
			t.Errorf("took %v", took)
		}
		stop()
	})
}

func TestOverloadSlowsTheRoundsButHidesNoStoppedProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(map[string]Process{"a": {PID: 1}})
		var probes atomic.Int32
		var stopped atomic.Bool
		dog := newDog(t, Config{
			Supervisor: w, Overload: "cpu", Dependencies: map[string]health.Check{"cpu": func(context.Context) error { return errBad }},
			Targets: []Target{{Unit: "a", Needs: []string{"cpu"}, Probe: func(context.Context) error { probes.Add(1); return errBad }}},
		})
		dog.stopped = func(int) Reason { return map[bool]Reason{true: Stopped}[stopped.Load()] }
		stop := start(t, dog)
		<-time.After(2 * time.Minute)
		if s, _ := dog.Status(); probes.Load() > 31 || s.Units[0].Action.Reason != Dependency {
			t.Errorf("%d probes in two minutes; %v", probes.Load(), s.Units[0].Action)
		}
		stopped.Store(true)
		<-time.After(7 * time.Second)
		if s, _ := dog.Status(); len(s.Units[0].Restarts) != 1 {
			t.Errorf("a stopped process is not restarted: %v", s.Units[0].Action)
		}
		stop()
	})
}

// When a unit is in trouble, its dependencies are checked in the same round. While everything
// is healthy, they are checked only now and then.
func TestDependenciesAreAskedWhenTheyMatter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(map[string]Process{"a": {PID: 1}})
		asked := atomic.Int32{}
		dog := newDog(t, Config{
			Supervisor: w, Policy: Policy{Grace: time.Nanosecond}, Targets: []Target{{Unit: "a", Probe: w.check("a"), Needs: []string{"etcd"}}},
			Dependencies: map[string]health.Check{"etcd": func(context.Context) error { asked.Add(1); return errBad }},
		})
		round := func(says string) Action {
			w.says["a"] = says
			dog.round(t.Context(), false)
			<-time.After(time.Second)
			s, _ := dog.Status()
			return s.Units[0].Action
		}
		round("ok")
		asked.Store(0)
		for range 8 {
			round("ok")
		}
		if n := asked.Load(); n != 0 {
			t.Errorf("asked %d times in 8 s in which all was well", n)
		}
		if a := round("error"); a != (Action{Hold, Dependency, "etcd"}) || asked.Load() != 1 {
			t.Errorf("at the first failure: %v, asked %d times", a, asked.Load())
		}
	})
}

// unreliable is a supervisor with two processes that does not always answer.
type unreliable struct {
	Supervisor
	err error
}

func (u *unreliable) Processes(context.Context) (map[string]Process, error) {
	return map[string]Process{"a": {PID: 1}, "b": {PID: 2}}, u.err
}

func TestOnlyTheDependenciesOfAUnitInTroubleAreAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, supervisor := &world{says: map[string]string{"a": "error", "b": "ok"}}, &unreliable{}
		var asked atomic.Int32
		dog := newDog(t, Config{
			Supervisor: supervisor,
			Targets:    []Target{{Unit: "a", Probe: w.check("a"), Needs: []string{"etcd"}}, {Unit: "b", Probe: w.check("b"), Needs: []string{"api"}}},
			Dependencies: map[string]health.Check{
				"etcd": func(context.Context) error { return errBad },
				"api":  func(context.Context) error { asked.Add(1); return errBad },
			},
		})
		for _, supervisor.err = range []error{nil, nil, nil, errBad, errBad, nil} { // the first round asks all
			dog.round(t.Context(), false)
		}
		if s, _ := dog.Status(); asked.Load() != 1 || len(s.Sick) != 2 {
			t.Errorf("asked %d times for a healthy unit; sick: %v", asked.Load(), s.Sick)
		}
		w.says["b"] = "error"
		dog.round(t.Context(), false)
		if s, _ := dog.Status(); s.Units[1].Action != (Action{Hold, Dependency, "api"}) {
			t.Errorf("at the first failure of a second unit: %v", s.Units[1].Action)
		}
	})
}

// What silences the supervisor, such as overload, also makes requests pile up in a unit.
func TestASickDependencyExcusesALeakAfterABlindSpell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, supervisor := &world{says: map[string]string{"a": "ok", "cpu": "ok"}}, &unreliable{}
		dog := newDog(t, Config{
			Supervisor: supervisor, Policy: Policy{Sample: time.Second, LeakHold: 2 * time.Second}, Dependencies: map[string]health.Check{"cpu": w.check("cpu")},
			Targets: []Target{{
				Unit: "a", Probe: w.check("a"), Needs: []string{"cpu"},
				Limits: Limits{Goroutines: 1}, Goroutines: func(context.Context) (int, error) { return 2, nil },
			}},
		})
		dog.round(t.Context(), false)
		<-time.After(2 * time.Second)
		w.says["cpu"] = "error"
		for _, supervisor.err = range []error{errBad, nil} { // the second round takes no sample
			if len(dog.round(t.Context(), false)) > 0 {
				t.Error("the unit is restarted although its dependency is sick")
			}
		}
	})
}

func TestADecisionNamesItsOwnCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, supervisor := &world{says: map[string]string{}}, &unreliable{}
		var last Decision
		dog := newDog(t, Config{
			Supervisor: supervisor, Decided: func(d Decision) { last = d }, Policy: Policy{Sample: time.Second, LeakHold: 2 * time.Second},
			Targets: []Target{{Unit: "a", Probe: w.check("a"), Limits: Limits{Goroutines: 1}, Goroutines: func(context.Context) (int, error) { return 2, nil }}},
		})
		must.Do(t, dog.Pause("a", time.Hour, "ada"))
		for _, w.says["a"] = range []string{"error", "ok", "ok", "ok", "ok"} {
			dog.round(t.Context(), false)
			<-time.After(time.Second)
		}
		if last.Action != (Action{Hold, Paused, string(Leak)}) || last.Error != "" {
			t.Errorf("a leak: %+v", last)
		}
		supervisor.err = errors.New("the bus is busy")
		if dog.round(t.Context(), false); last.Action.Reason != Blind || last.Error != "the bus is busy" {
			t.Errorf("a silent supervisor: %+v", last)
		}
	})
}

func TestStatusTellsAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reg := prometheus.NewRegistry()
		w := newWorld(map[string]Process{"a": {PID: 1}})
		w.says = map[string]string{"etcd": "sick", "a": "error"}
		dog := newDog(t, Config{
			Supervisor: w, Registerer: reg, Policy: Policy{Grace: time.Nanosecond},
			Targets:      []Target{{Unit: "a", Probe: w.check("a"), Needs: []string{"etcd"}}, {Unit: "b"}},
			Dependencies: map[string]health.Check{"etcd": w.check("etcd")},
		})
		_, changed := dog.Status()
		stop := start(t, dog)
		<-changed
		synctest.Wait()
		s, changed := dog.Status()
		if s.Sick["etcd"] != "broken" || s.Units[0].Action != (Action{Hold, Dependency, "etcd"}) || s.Units[0].LastError != "broken" ||
			s.Units[1].Action != (Action{None, NotRunning, ""}) || len(s.Decisions) != 1 || s.Decisions[0].Unit != "a" || s.Decisions[0].Error != "broken" {
			t.Errorf("status %+v", s)
		}
		if err := dog.Pause("", 0, "me"); err != nil {
			t.Error(err)
		}
		<-changed
		if s, _ := dog.Status(); !s.Paused {
			t.Error("not paused")
		}
		stop()
		want := map[string]float64{
			"hactl_watchdog_probes_total": 2, "hactl_watchdog_decisions_total": 1, "hactl_watchdog_dependency_sick": 1,
		}
		families := must.Get(reg.Gather())(t)
		for _, f := range families {
			sum := 0.0
			for _, m := range f.GetMetric() {
				sum += m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
			if v, ok := want[f.GetName()]; ok && sum != v {
				t.Errorf("%s = %v, want %v", f.GetName(), sum, v)
			}
			delete(want, f.GetName())
		}
		if len(want) > 0 {
			t.Errorf("missing metrics: %v", want)
		}
	})
}

func TestDecisionsAreBounded(t *testing.T) {
	dog := newDog(t, Config{Supervisor: &world{}, Targets: []Target{{Unit: "a"}}})
	for i := range 3 * maxDecisions {
		dog.announce(dog.targets[0], Action{Restart, NoAnswer, fmt.Sprint(i)}, noon)
	}
	s, _ := dog.Status()
	if len(s.Decisions) != maxDecisions || s.Decisions[maxDecisions-1].Action.Detail != fmt.Sprint(3*maxDecisions-1) {
		t.Errorf("%d decisions, last %+v", len(s.Decisions), s.Decisions[len(s.Decisions)-1])
	}
}

func TestLatePermitIsGivenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		released := false
		dog := newDog(t, Config{Supervisor: &world{}, Permit: func(context.Context, RestartRequest) (func(), error) {
			<-time.After(time.Minute)
			return func() { released = true }, nil
		}})
		if _, err := dog.permit(t.Context(), RestartRequest{Unit: "a"}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("permit = %v, want a deadline", err)
		}
		<-time.After(time.Minute)
		synctest.Wait()
		if !released {
			t.Error("the permit was not given back")
		}
	})
}

func TestPermitIsHeldUntilTheResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{procs: map[string]Process{}, says: map[string]string{}, restart: map[string][]string{"a": {"takes", "7s"}}}
		held := time.Duration(0)
		dog := newDog(t, Config{Supervisor: w, Targets: []Target{{Unit: "a"}}, Permit: func(context.Context, RestartRequest) (func(), error) {
			began := time.Now()
			return func() { held = time.Since(began) }, nil
		}})
		dog.restart(t.Context(), dog.targets[0])
		if held != 7*time.Second {
			t.Errorf("held for %v, want as long as the restart took, 7s", held)
		}
	})
}

func TestStateFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sub", "watchdog.json")
	loaded := func() *Watchdog {
		t.Helper()
		dog := newDog(t, Config{Supervisor: &world{}, Targets: []Target{{Unit: "a"}}, StateFile: path})
		dog.load()
		return dog
	}
	dog := loaded()
	now := time.Now()
	dog.targets[0].history.Restarts = []time.Time{now.Add(-time.Minute), now}
	must.Do(t, dog.Pause("", 0, "me")) // writes the state file
	if err := dog.Pause("b", 0, "me"); !errors.Is(err, ErrNoTarget) {
		t.Errorf("pause of what is not watched = %v", err)
	}
	s, _ := loaded().Status()
	if !s.Paused || len(s.Units[0].Restarts) != 2 || !s.Units[0].Restarts[1].Equal(now) {
		t.Errorf("after save and load: %+v", s)
	}
	for _, bad := range []string{"", "{", `{"restarts":{"a":["yesterday"]}}`, "\x00"} {
		must.Do(t, os.WriteFile(path, []byte(bad), 0o600))
		if s, _ := loaded().Status(); s.Paused || len(s.Units[0].Restarts) != 0 {
			t.Errorf("from %q: %+v, want a fresh start", bad, s)
		}
	}
}

func FuzzReadKept(f *testing.F) {
	f.Add([]byte(`{"paused":true,"restarts":{"a":["2026-11-22T12:00:00Z"]}}`))
	path := filepath.Join(f.TempDir(), "s.json")
	f.Fuzz(func(t *testing.T, b []byte) {
		must.Do(t, os.WriteFile(path, b, 0o600))
		k, err := readSavedState(path)
		if err == nil {
			h := History{Restarts: k.Restarts["a"]}
			if n := len(h.recent(time.Hour, noon)); n > len(h.Restarts) {
				t.Errorf("%d recent of %d", n, len(h.Restarts))
			}
		}
	})
}

func TestStoppedProcess(t *testing.T) {
	cmd := exec.Command("/bin/sleep", "600")
	must.Do(t, cmd.Start())
	defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()
	if stoppedProcess(cmd.Process.Pid) != "" {
		t.Error("a sleeping process counts as stopped")
	}
	for _, c := range []struct {
		sig  syscall.Signal
		want Reason
	}{{syscall.SIGSTOP, Stopped}, {syscall.SIGCONT, ""}} {
		must.Do(t, cmd.Process.Signal(c.sig))
		testwait.For(t, "the state after "+c.sig.String(), 10*time.Second, func() error {
			if got := stoppedProcess(cmd.Process.Pid); got != c.want {
				return fmt.Errorf("stopped is %q", got)
			}
			return nil
		})
	}
	if stoppedProcess(1<<22) != "" {
		t.Error("no process counts as stopped")
	}
}

func TestProber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p prober
		var calls atomic.Int32
		release := make(chan struct{})
		stuck := func(context.Context) error { calls.Add(1); <-release; return nil }
		for range 3 {
			if err := p.probe(t.Context(), time.Second, stuck); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("probe = %v, want a deadline", err)
			}
			<-time.After(time.Second)
		}
		if n := calls.Load(); n != 1 {
			t.Errorf("%d calls outstanding, want 1", n)
		}
		close(release)
		synctest.Wait()
		if err := p.probe(t.Context(), time.Second, func(context.Context) error { return errBad }); !errors.Is(err, errBad) {
			t.Errorf("afterwards: %v, want the check's own error", err)
		}
		if err := p.probe(t.Context(), time.Second, nil); err != nil {
			t.Errorf("no check: %v", err)
		}
	})
}
