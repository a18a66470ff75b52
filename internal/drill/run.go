package drill

import (
	"context"
	"errors"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// quiet is how long the clients run before the failure.
	quiet = 3 * time.Second
	// look is the time between two checks whether the cluster is healthy again.
	look = time.Second
)

// Run is one drill, from its clients' first request until the cluster is healthy again.
type Run struct {
	// Work runs the clients until ctx ends, and returns what each one noticed.
	Work func(ctx context.Context) []ClientResult
	// Check returns an error if the failure must not be caused after all: time has passed since the
	// user was asked.
	Check func(ctx context.Context) error
	// Harm causes the failure. Heal ends it, even if Harm was only partly successful.
	Harm, Heal func(ctx context.Context) error
	Well       func(ctx context.Context) bool // whether the cluster is healthy
	Lasts      time.Duration                  // from Harm to Heal
	Within     time.Duration                  // how long the cluster may take to recover after that
}

// Do runs the drill, and sets r's times and clients. It calls Heal even if ctx ends. If ctx ends before the
// failure, there is none. r.Harmed stays zero if there was none, or it could not be caused and nothing is left of it.
func (x Run) Do(ctx context.Context, r *Report) error {
	working, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	done := make(chan []ClientResult, 1)
	r.Began = time.Now()
	go func() { done <- x.Work(working) }()
	sleep.For(ctx, quiet)
	var err error
	if ctx.Err() == nil {
		err = x.Check(ctx)
	}
	if ctx.Err() == nil && err == nil {
		r.Harmed = time.Now()
		harmErr := x.Harm(ctx)
		if harmErr == nil {
			sleep.For(ctx, x.Lasts)
		}
		healErr := x.Heal(context.WithoutCancel(ctx))
		r.Healed = time.Now()
		switch err = errors.Join(harmErr, healErr); {
		case err == nil:
			r.Well = x.recovered(ctx)
		case healErr == nil && ctx.Err() == nil && !errors.Is(harmErr, context.DeadlineExceeded): // an agent finishes what it has begun
			r.Harmed = time.Time{}
		}
	}
	r.ended = time.Now()
	stop()
	r.Clients = <-done
	return errors.Join(err, context.Cause(ctx))
}

// recovered waits until the cluster is healthy, and returns when that was. Zero: not in time.
func (x Run) recovered(ctx context.Context) time.Time {
	ctx, cancel := context.WithTimeout(ctx, x.Within)
	defer cancel()
	for ctx.Err() == nil {
		if x.Well(ctx) {
			return time.Now()
		}
		sleep.For(ctx, look)
	}
	return time.Time{}
}
