package unitwatch

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

const (
	lookEvery = time.Second
	// quickWithin is more than the pause of a kubelet's unit, and less than an API server waits for etcd.
	quickWithin = 15 * time.Second
	giveUpAfter = time.Minute
)

var (
	// notExecuted matches the statuses with which a shell or systemd says so; see systemd.exec(5).
	notExecuted = regexp.MustCompile(`^exit status (12[67]|2[0-3]\d|24[0-5])$`)
	lacksServer = regexp.MustCompile(`connection refused|no route to host|deadline exceeded|i/o timeout|etcdserver: `)
)

type hopelessError string

func (e hopelessError) Error() string { return string(e) }

// Passing is a steps.Wait.Passing for which only the errors of Check are final.
func Passing(err error) bool { return !errors.As(err, new(hopelessError)) }

// Watcher follows units during one wait.
type Watcher struct {
	State     func(ctx context.Context, unit string) (units.State, error)
	LastError func(ctx context.Context, unit string) string // nil: their logs are not here
	Say       func(format string, args ...any)

	place string    // precedes hints, as in "on m2: "; empty: this machine
	next  time.Time // of the next look
	seen  map[string]*history
}

// Host is the part of a units.Host that a Watcher uses.
type Host interface {
	State(ctx context.Context, unit string) (units.State, error)
}

// New returns a Watcher for the units of this machine.
func New(host Host, say func(format string, args ...any)) *Watcher {
	state := func(ctx context.Context, unit string) (units.State, error) { return host.State(ctx, unit) }
	return &Watcher{State: state, LastError: systemd.LastError, Say: say}
}

// history is what a unit has done during the wait.
type history struct {
	state       units.State
	failures    int
	exit        string    // systemd forgets it at the next start
	first, last time.Time // of the failures in quick succession
	warned      bool
}

// add reports whether the unit has failed since the last look.
func (h *history) add(s units.State, now time.Time) bool {
	failures := s.Restarts - h.state.Restarts
	if s.Active == units.Failed { // its supervisor has given up
		failures = max(failures, 1)
	}
	h.state, h.exit = s, cmp.Or(s.LastExit, h.exit)
	if failures <= 0 {
		return false
	}
	if now.Sub(h.last) > time.Duration(failures)*quickWithin {
		h.first = now
	}
	h.failures, h.last = h.failures+failures, now
	return true
}

// Check is for each attempt of a wait. It returns an error with an exit code if waiting for one of the units cannot help.
func (w *Watcher) Check(ctx context.Context, names ...string) error {
	if w.seen == nil { // most waits are over before the first look
		w.seen, w.next = map[string]*history{}, time.Now().Add(lookEvery)
	}
	if time.Now().Before(w.next) {
		return nil
	}
	defer func() { w.next = time.Now().Add(lookEvery) }()
	for _, name := range names {
		s, err := w.State(ctx, name)
		if err != nil {
			continue // the wait goes on as it would without a Watcher
		}
		if err := w.judge(ctx, name, s); err != nil {
			return err
		}
	}
	return nil
}

// CheckReport is Check for all units of any master. It needs only Say.
func (w *Watcher) CheckReport(ctx context.Context, r *status.Report, master string) error {
	states := map[string]units.State{}
	for _, m := range r.Masters {
		for _, p := range m.Processes {
			if m.Name == master {
				states[p.Name] = units.State(p)
			}
		}
	}
	w.place, w.State = "on "+master+": ", func(_ context.Context, unit string) (units.State, error) { return states[unit], nil }
	return w.Check(ctx, slices.Sorted(maps.Keys(states))...)
}

func (w *Watcher) judge(ctx context.Context, name string, s units.State) error {
	h, hint := cmp.Or(w.seen[name], &history{state: s}), w.place+"journalctl -u "+name+" -n 50"
	w.seen[name] = h
	failed := h.add(s, time.Now())
	failsAgain := failed && h.failures >= 2
	programFails := !h.warned && strings.HasSuffix(s.Status, status.KeepsFailing) // a podmaster restarts its program itself
	if !failsAgain && !programFails {
		return nil
	}
	text, line := name+" keeps failing", ""
	if h.exit != "" {
		text += " (" + h.exit + ")"
	}
	if w.LastError != nil {
		line = w.LastError(ctx, name)
	}
	if line != "" {
		text += ": " + line
	}
	cannotRun := notExecuted.MatchString(h.exit) || strings.HasPrefix(line, "Failed at step ")
	neverRuns := cannotRun && h.failures >= 3
	failsTooLong := h.last.Sub(h.first) >= giveUpAfter && !lacksServer.MatchString(line)
	if neverRuns || failsTooLong {
		return exitcode.Errorf(exitcode.Unhealthy, "%w", hopelessError(text)).WithHint("%s; once that is fixed, the same command continues", hint)
	}
	if !h.warned {
		h.warned = true
		w.Say("warning: %s\n  try: %s", text, hint)
	}
	return nil
}
