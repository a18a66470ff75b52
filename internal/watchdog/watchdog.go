package watchdog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/sleep"
)

// Process is the main process of a unit.
type Process struct {
	PID   int       // 0: none is running, on purpose or because its supervisor is starting it
	Since time.Time // when it started or became active; zero: unknown
	Off   bool      // the unit is stopped, and its supervisor will not start it
	// Again is how often its supervisor has restarted it because it had ended by itself. The
	// count may start from zero at any time.
	Again int
}

// Supervisor is the part of the units' supervisor that the watchdog needs.
type Supervisor interface {
	// Processes returns the main processes by unit. A missing unit has no process.
	Processes(ctx context.Context) (map[string]Process, error)
	// Restart restarts the unit, with SIGKILL if force is set, and returns when it is active
	// again.
	Restart(ctx context.Context, unit string, force bool) error
}

// Target is a unit that is watched.
type Target struct {
	Unit  string
	Probe health.Check // nil: only notice if the process is stopped
	// Needs names the dependencies (Config.Dependencies) that excuse a failed probe while they
	// are sick. They do not excuse a stopped process.
	Needs []string
	// Fatal names those of Needs without which the process may also end by itself. While one of
	// them is sick, such ends do not count.
	Fatal []string
	Grace time.Duration // like Policy.Grace, which is the default
	// Limits are for the main process; the zero value: none.
	Limits Limits
	// Goroutines returns how many it has; nil: not measured.
	Goroutines func(ctx context.Context) (int, error)
}

// Notice is a problem of the host that a restart does not solve, and that people must know
// about.
type Notice struct {
	Name   string       // such as "disk:/var/lib/hactl/etcd"
	Reason Reason       // DiskLow, ClockSkew, …
	Check  health.Check // returns an error, with a text for people, while there is the problem
}

// Config says what to watch, and how.
type Config struct {
	Targets []Target
	// A dependency is checked in every round in which something is wrong with a target that needs
	// it, and otherwise every Policy.Sample.
	Dependencies map[string]health.Check
	// Overload names the dependency that is sick while the machine is overloaded. It must excuse all
	// targets. The rounds are then further apart, since their probes add load and prove nothing. Empty: none.
	Overload   string
	Supervisor Supervisor
	Policy     Policy
	Permit     Permit // nil: restarts are always permitted
	// Notices are checked once in each round. Policy's Fall and Rise apply to them, too.
	Notices []Notice
	// Decided is called with each decision, and with the result of each restart, while the
	// watchdog's lock is held. It must return immediately. It may be nil.
	Decided func(Decision)
	// StateFile keeps the pauses and the times of restarts, so that they survive a restart of
	// the watchdog. Empty: they do not.
	StateFile  string
	Logger     *slog.Logger          // nil: nothing is logged
	Registerer prometheus.Registerer // nil: metrics are not registered
}

// Watchdog watches the processes of one master.
type Watchdog struct {
	cfg     Config
	log     *slog.Logger
	metrics *metrics
	targets []*target
	deps    map[string]*prober
	procs   prober                                          // the call of Supervisor.Processes
	tick    func(ctx context.Context, d time.Duration) bool // waits for the next round
	stopped func(pid int) Reason                            // Stopped, Frozen or neither
	usage   func(pid int) Usage                             // what the process uses
	notices []*target
	sampled time.Time // when usage was last measured; only the loop uses it

	// The pure rules. They are fields so that tests can replace them with broken versions.
	decide       func(Policy, History, time.Time) Action
	decideNotice func(Reason, NoticeHistory) Action
	observe      func(History, Policy, time.Duration, Observation) History

	loaded sync.Once
	saving sync.Mutex // held while the state file is written; locked before mu

	mu        sync.Mutex
	pauses    map[string]Pause // by unit; "": all
	busy      string           // the unit that is being restarted; empty: none
	sick      map[string]string
	decisions []Decision
	changed   latest.Change // of Status
}

// target is a Target or a Notice, and what is known about it. The Watchdog's mutex guards the
// fields from history on.
type target struct {
	Target
	prober  *prober // for the present process: a call that hangs must not block the probes of the next one
	sampler *prober // for Goroutines
	notice  Reason  // of a Notice
	noticed NoticeHistory

	history   History
	action    Action
	since     time.Time // of action
	lastErr   string    // of the last probe that failed
	cause     string    // the error that explains the present action; empty: none
	restarted time.Time // end of the last restart; earlier observations do not count
	retryAt   time.Time // after a refused permit: do not ask again before this
}

// New returns all errors in cfg at once. It starts nothing.
func New(cfg Config) (*Watchdog, error) {
	cfg.Policy = cfg.Policy.withDefaults()
	cfg.Logger = cmp.Or(cfg.Logger, logging.Discard())
	errs := []error{cfg.Policy.validate()}
	if cfg.Supervisor == nil {
		errs = append(errs, errors.New("watchdog: no supervisor given"))
	}
	w := &Watchdog{
		cfg: cfg, log: cfg.Logger, tick: sleep.For, stopped: stoppedProcess, usage: usageOf, pauses: map[string]Pause{},
		decide: Decide, decideNotice: DecideNotice, observe: History.Observe,
		deps: map[string]*prober{}, sick: map[string]string{},
	}
	for name := range cfg.Dependencies {
		w.deps[name] = &prober{}
	}
	seen := map[string]bool{}
	for _, t := range cfg.Targets {
		if t.Unit == "" || seen[t.Unit] {
			errs = append(errs, fmt.Errorf("watchdog: target %q: empty or given twice", t.Unit))
		}
		seen[t.Unit] = true
		for _, n := range slices.Concat(t.Needs, t.Fatal) {
			if w.deps[n] == nil {
				errs = append(errs, fmt.Errorf("watchdog: target %s needs %q, which is no dependency", t.Unit, n))
			}
		}
		t.Grace = cmp.Or(t.Grace, cfg.Policy.Grace)
		w.targets = append(w.targets, &target{Target: t, prober: &prober{}, sampler: &prober{}, action: Action{Kind: None, Reason: NotRunning}})
	}
	for _, n := range cfg.Notices {
		if n.Name == "" || n.Check == nil || seen[n.Name] {
			errs = append(errs, fmt.Errorf("watchdog: notice %q: empty or given twice", n.Name))
		}
		seen[n.Name] = true
		w.notices = append(w.notices, &target{
			Target: Target{Unit: n.Name, Probe: n.Check}, prober: &prober{}, notice: n.Reason, action: Action{Kind: None, Reason: Healthy},
		})
	}
	var err error
	if w.metrics, err = newMetrics(cfg.Registerer); err != nil {
		errs = append(errs, fmt.Errorf("watchdog: metrics: %w", err))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return w, nil
}

// Run watches until ctx ends, then returns nil. It does not wait for a restart that is under
// way then.
func (w *Watchdog) Run(ctx context.Context) error {
	w.loaded.Do(w.load) // Run is called again after a panic
	var restarts sync.WaitGroup
	defer restarts.Wait()
	p := w.cfg.Policy
	var lateAt time.Time
	for ctx.Err() == nil {
		began, period := time.Now(), beat.Pause(p.Every)
		for _, t := range w.round(ctx, !lateAt.IsZero() && began.After(lateAt)) {
			restarts.Go(func() { w.restart(ctx, t) })
		}
		every := w.every()
		lateAt = began.Add(every + p.Every + p.Timeout) // a round takes every or Timeout, whichever is longer
		w.tick(ctx, period+every-p.Every-time.Since(began))
	}
	return nil
}

// overloadFactor is how much further apart the rounds are on an overloaded machine.
const overloadFactor = 4

// every returns the time between two rounds. Overload does not slow down the count for a stopped process.
func (w *Watchdog) every() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.sick[w.cfg.Overload] == "" || slices.ContainsFunc(w.targets, func(t *target) bool { return t.history.Stops > 0 }) {
		return w.cfg.Policy.Every
	}
	return overloadFactor * w.cfg.Policy.Every
}

// round checks everything once, all at the same time. Then it decides about each unit, and
// returns the one to restart, if any.
func (w *Watchdog) round(ctx context.Context, late bool) []*target {
	timeout := w.cfg.Policy.Timeout
	began := time.Now()
	found := findings{
		late: late, sampled: began.Sub(w.sampled) >= w.cfg.Policy.Sample,
		probes: make([]error, len(w.targets)), goroutines: make([]int, len(w.targets)),
	}
	noticed := make([]error, len(w.notices))
	var wg sync.WaitGroup
	wg.Go(func() { found.processes, found.blind = w.processes(ctx) })
	first := w.needs(func(_ int, t *target) bool { return t.inDoubt() })
	if found.sampled {
		first = slices.Collect(maps.Keys(w.deps))
	}
	wg.Go(func() { found.sick = w.dependencies(ctx, first) })
	for i, t := range w.targets {
		wg.Go(func() {
			began := time.Now()
			err := w.probe(ctx, t, timeout)
			w.metrics.probed(t.Unit, time.Since(began), err)
			found.probes[i] = err
			if found.sampled && err == nil { // one that does not answer would only make the round longer
				found.goroutines[i] = t.goroutines(ctx, timeout)
			}
		})
	}
	for i, n := range w.notices {
		wg.Go(func() { noticed[i] = n.prober.probe(ctx, timeout, n.Probe) })
	}
	wg.Wait()
	more := slices.DeleteFunc(w.needs(found.trouble), func(name string) bool { return slices.Contains(first, name) })
	maps.Copy(found.sick, w.dependencies(ctx, more))
	if ctx.Err() != nil {
		return nil // the checks may have failed because ctx ended
	}
	w.setSick(found.sick)
	w.endPauses(began)
	if found.sampled {
		w.sampled = began
	}
	for i, n := range w.notices {
		w.watch(n, noticed[i], time.Now())
	}
	var restart []*target
	for i, t := range w.targets {
		if w.judge(t, began, w.observation(i, found), found.blind) {
			restart = append(restart, t)
		}
	}
	return restart
}

// findings are the results of a round's checks. The slices have the order of Watchdog.targets.
type findings struct {
	late       bool // the round came much too late, because the watchdog itself was frozen
	processes  map[string]Process
	blind      error // why the supervisor did not answer
	probes     []error
	sick       map[string]string // see dependencies
	sampled    bool              // the use of resources is measured in this round
	goroutines []int             // with sampled
}

// observation returns the findings about the i-th target, and looks at its process if need be.
func (w *Watchdog) observation(i int, found findings) Observation {
	t, err := w.targets[i], found.probes[i]
	p := found.processes[t.Unit]
	o := Observation{At: time.Now(), Late: found.late, Blind: found.blind != nil, Err: err, Off: p.Off, Again: p.Again}
	if working := (*Working)(nil); errors.As(err, &working) {
		o.Work = working.At
	}
	if p.PID != 0 {
		o.PID, o.Since = p.PID, p.Since
		if err != nil || t.Probe == nil || found.sampled { // a process that has answered is not stopped
			o.Stopped = w.stopped(p.PID)
		}
		if found.sampled {
			u := w.usage(p.PID)
			u.Goroutines = found.goroutines[i]
			o.Sampled, o.Over = true, t.Limits.Over(u)
			w.metrics.used(t.Unit, u)
		}
	}
	for _, n := range t.Needs {
		if found.sick[n] != "" {
			o.Sick = n
		}
	}
	o.Excused = slices.ContainsFunc(t.Fatal, func(n string) bool { return found.sick[n] != "" })
	return o
}

// needs returns the dependencies of the targets that may need an excuse. Checking the others, too, would cost
// more than all the rest of a round. It calls suspect with the lock held.
func (w *Watchdog) needs(suspect func(i int, t *target) bool) (names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, t := range w.targets {
		if suspect(i, t) {
			names = slices.Concat(names, t.Needs, t.Fatal)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// inDoubt reports whether something was wrong with the process in the last round.
func (t *target) inDoubt() bool {
	return !slices.Contains([]Reason{Healthy, NotRunning, Blind}, t.action.Reason)
}

// trouble reports whether the probe of t, the i-th target, has failed, or its process has ended or is over a
// limit. Without the supervisor's answer, nothing counts.
func (f findings) trouble(i int, t *target) bool {
	p := f.processes[t.Unit]
	if f.blind != nil {
		return false
	}
	return f.probes[i] != nil || p.PID != t.history.PID || p.Again != t.history.Again || t.history.Over != ""
}

// dependencies checks the named ones, and returns the error of each; empty: it is healthy.
func (w *Watchdog) dependencies(ctx context.Context, names []string) map[string]string {
	var (
		wg   sync.WaitGroup
		mu   sync.Mutex // guards sick
		sick = map[string]string{}
	)
	for _, name := range names {
		wg.Go(func() {
			err := w.deps[name].probe(ctx, w.cfg.Policy.Timeout, w.cfg.Dependencies[name])
			w.metrics.sick.WithLabelValues(name).Set(health.Bool(err != nil))
			mu.Lock()
			defer mu.Unlock()
			sick[name] = ""
			if err != nil {
				sick[name] = err.Error()
			}
		})
	}
	wg.Wait()
	return sick
}

// pollEvery is how often a process that has not answered yet is looked at.
const pollEvery = 100 * time.Millisecond

// probe probes t, unless its process is still stopped. If it stops during the probe, probe does
// not wait for an answer. That would not tell more, and would make a round as long as the timeout.
func (w *Watchdog) probe(ctx context.Context, t *target, timeout time.Duration) error {
	w.mu.Lock()
	pid, stops := t.history.PID, t.history.Stops
	w.mu.Unlock()
	if pid == 0 {
		return t.prober.probe(ctx, timeout, t.Probe)
	}
	if stops > 0 {
		if r := w.stopped(pid); r != "" {
			return fmt.Errorf("not probed: %s", r)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answer := make(chan error, 1)
	go func() { answer <- t.prober.probe(ctx, timeout, t.Probe) }()
	for before := Reason(""); ; {
		select {
		case err := <-answer:
			return err
		case <-time.After(pollEvery):
		}
		now := w.stopped(pid)
		if now != "" && now == before {
			return fmt.Errorf("no answer: %s", now)
		}
		before = now
	}
}

// processes asks the supervisor. If that hangs, it has failed.
func (w *Watchdog) processes(ctx context.Context) (map[string]Process, error) {
	return probeValue(ctx, &w.procs, w.cfg.Policy.Timeout, w.cfg.Supervisor.Processes)
}

// judge handles an observation of t, from the round that began at began. It reports whether t
// must be restarted now. blind is the supervisor's error.
func (w *Watchdog) judge(t *target, began time.Time, o Observation, blind error) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.busy == t.Unit || began.Before(t.restarted) {
		return false // made during a restart, so it means nothing
	}
	if o.Err != nil {
		t.lastErr = o.Err.Error()
	}
	if !o.Blind && o.PID != t.history.PID {
		t.prober, t.sampler = &prober{}, &prober{}
	}
	t.history.Paused = w.pausedNow(t.Unit, o.At)
	t.history = w.observe(t.history, w.cfg.Policy, t.Grace, o)
	switch {
	case blind != nil:
		t.cause = blind.Error()
	case o.Err != nil || t.history.Fails > 0:
		t.cause = t.lastErr
	default:
		t.cause = ""
	}
	w.metrics.failures.WithLabelValues(t.Unit).Set(float64(max(t.history.Fails, t.history.Stops)))
	a := w.decide(w.cfg.Policy, t.history, o.At)
	switch {
	case a.Kind == Restart && o.At.Before(t.retryAt):
		return false // the permit was just refused
	case a.Kind == Restart && w.busy != "":
		w.announce(t, Action{Hold, Busy, w.busy}, o.At)
		return false
	case a.Kind == Restart:
		w.busy = t.Unit // the decision is announced once it is permitted
		return true
	default:
		w.announce(t, a, o.At)
		return false
	}
}
