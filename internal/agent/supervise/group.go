package supervise

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// stopTimeout is how long each part may take to return after its context has ended.
	stopTimeout = 10 * time.Second
	// The first and the longest pause before a part that has failed is restarted.
	firstPause, longestPause = time.Second, time.Minute
	// stableAfter is how long a restarted part must run before its failures are forgotten.
	stableAfter = 5 * time.Minute
)

// Runner is the interface of every part.
type Runner interface {
	// Run works until ctx ends. It is called again after a failure.
	Run(ctx context.Context) error
}

// Func adapts a function to Runner.
type Func func(context.Context) error

// Run calls f.
func (f Func) Run(ctx context.Context) error { return f(ctx) }

// Part is a Runner in a Group.
type Part struct {
	Name string
	Runner
	// Essential makes a failure end the Group. It is for parts that cannot be run twice.
	Essential bool
}

// Failure describes a part that has failed, and has not run for stableAfter since.
type Failure struct {
	Part  string
	Err   error     // of the last failure
	Count int       // of failures
	Since time.Time // the first of them
	until time.Time // when it is forgotten, unless the part fails again
}

// Group runs parts. It must not be copied.
type Group struct {
	Logger *slog.Logger // nil: nothing is logged
	// Failed, if not nil, is called after each failure that leads to a restart. repeated means
	// that the part's last failure was recent, and had the same message.
	Failed func(f Failure, repeated bool)

	mu       sync.Mutex
	failures map[string]Failure
}

// Run runs the parts until ctx ends, one returns ErrExit, or an essential one fails. Then it
// stops them, last to first. It returns that failure, joined with errors while stopping, and with
// one that names the parts that did not stop in time.
func (g *Group) Run(ctx context.Context, parts ...Part) error {
	type running struct {
		cancel context.CancelFunc
		result chan error
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	all := make([]running, len(parts))
	for i, p := range parts {
		// The parts must not end with ctx, because they are stopped in order.
		own, cancel := context.WithCancel(context.WithoutCancel(ctx))
		all[i] = running{cancel, make(chan error, 1)}
		go func() {
			err := g.keep(own, p)
			if !errors.Is(err, ErrDone) {
				end()
			}
			all[i].result <- err
		}()
	}
	<-ctx.Done()
	var errs []error
	var stuck []string
	for i, p := range slices.Backward(parts) {
		all[i].cancel()
		select {
		case err := <-all[i].result:
			if err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, ErrDone) && !errors.Is(err, ErrExit) {
				errs = append(errs, fmt.Errorf("%s: %w", p.Name, err))
			}
		case <-time.After(stopTimeout):
			stuck = append(stuck, p.Name)
		}
	}
	if stuck != nil {
		errs = append(errs, fmt.Errorf("did not stop in time: %s", strings.Join(stuck, ", ")))
	}
	return errors.Join(errs...)
}

// keep runs the part, again and again if it fails.
func (g *Group) keep(ctx context.Context, p Part) error {
	log := cmp.Or(g.Logger, logging.Discard())
	pauses := backoff.Backoff{Base: firstPause, Max: longestPause}
	var f Failure
	for {
		err := Call(ctx, p.Run)
		if ctx.Err() != nil || errors.Is(err, ErrDone) || errors.Is(err, ErrExit) {
			return err
		}
		err = cmp.Or(err, errReturned)
		if p.Essential {
			log.Error("an essential part has failed", "part", p.Name, "err", err) // with the stack of a panic
			return err
		}
		now := time.Now()
		if now.After(f.until) {
			f = Failure{Part: p.Name, Since: now}
			pauses.Reset()
		}
		repeated, pause := f.Err != nil && f.Err.Error() == err.Error(), pauses.Next()
		f.Err, f.Count, f.until = err, f.Count+1, now.Add(pause+stableAfter)
		if !repeated {
			log.Error("a part has failed, and is restarted", "part", p.Name, "err", err)
		}
		g.report(f, repeated)
		if !sleep.For(ctx, pause) {
			return nil
		}
	}
}

func (g *Group) report(f Failure, repeated bool) {
	g.mu.Lock()
	if g.failures == nil {
		g.failures = map[string]Failure{}
	}
	g.failures[f.Part] = f
	g.mu.Unlock()
	if g.Failed != nil {
		g.Failed(f, repeated)
	}
}

// Failures returns the parts that have failed recently, sorted by name.
func (g *Group) Failures() []Failure {
	g.mu.Lock()
	defer g.mu.Unlock()
	var recent []Failure
	for _, name := range slices.Sorted(maps.Keys(g.failures)) {
		if f := g.failures[name]; !time.Now().After(f.until) {
			recent = append(recent, f)
		}
	}
	return recent
}
