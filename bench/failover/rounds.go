package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// cluster is a running stack.
type cluster interface {
	// incident causes the failure once, and returns what the clients noticed.
	incident(ctx context.Context, f failure) (samples, error)
	// repair returns when everything works again after an incident, also after one that went wrong.
	repair(ctx context.Context, f failure) error
	close(ctx context.Context) error
}

// rounds causes the failures that have too few results in one stack. What goes wrong is recorded as a
// mishap and tried again, and a cluster that does not recover is replaced.
type rounds struct {
	options
	stack string
	end   time.Time // nothing begins after it
	start func(context.Context) (cluster, error)
	log   io.Writer

	mishaps map[string]int // by failure
}

// starting takes a failure's place in the mishaps of a cluster that did not start.
const starting = "start of the cluster"

// setUp is about how long a stack takes to start.
const setUp = 90 * time.Second

func (r *rounds) run(ctx context.Context) error {
	r.mishaps = map[string]int{}
	for {
		todo, lacking, err := r.todo()
		switch {
		case err != nil || lacking == 0:
			return err
		case len(todo) == 0 || r.mishaps[starting] >= r.tries || ctx.Err() != nil || time.Until(r.end) < setUp:
			return fmt.Errorf("%d incidents are lacking", lacking)
		}
		began := time.Now()
		fmt.Fprintf(r.log, "%s: starting the cluster, for %d incidents\n", r.stack, len(todo))
		c, err := r.start(ctx)
		if err != nil {
			err = r.mishap(ctx, starting, err)
		} else {
			fmt.Fprintf(r.log, "%s: ready after %.0f s\n", r.stack, time.Since(began).Seconds())
			err = errors.Join(r.use(ctx, c), c.close(context.WithoutCancel(ctx)))
		}
		if err != nil {
			return err
		}
	}
}

// todo returns the incidents that are worth trying, and how many are lacking in all.
func (r *rounds) todo() (todo []failure, lacking int, err error) {
	had, err := readSamples(r.results, r.setting)
	todo = had.lacking(r.stack, r.failures, r.repeats)
	lacking = len(todo)
	return slices.DeleteFunc(todo, func(f failure) bool { return r.mishaps[f.name] >= r.tries }), lacking, err
}

// use causes failures until none is left, the time is over, or the cluster does not recover. Its errors
// are those of the results' file.
func (r *rounds) use(ctx context.Context, c cluster) error {
	for ctx.Err() == nil && time.Now().Before(r.end) {
		todo, _, err := r.todo()
		if err != nil || len(todo) == 0 {
			return err
		}
		f, began := todo[0], time.Now()
		got, err := c.incident(ctx, f)
		if err != nil {
			err = r.mishap(ctx, f.name, err)
		} else {
			err = r.keep(got...)
		}
		if err != nil {
			return err
		}
		measured := time.Now()
		if err := c.repair(ctx, f); err != nil {
			return r.mishap(ctx, f.name, fmt.Errorf("no recovery: %w", err))
		}
		if len(got) > 0 {
			fmt.Fprintf(r.log, "  %.1f s before it, %.1f s measured, %.1f s repaired; %d to go\n",
				got[0].Time.Sub(began).Seconds(), measured.Sub(got[0].Time).Seconds(), time.Since(measured).Seconds(), len(todo)-1)
		}
	}
	return nil
}

// mishap records what went wrong, unless the run was interrupted.
func (r *rounds) mishap(ctx context.Context, failure string, what error) error {
	select {
	case <-ctx.Done():
		return nil
	default:
	}
	r.mishaps[failure]++
	return r.keep(sample{Failure: failure, Time: time.Now(), Mishap: what.Error()})
}

func (r *rounds) keep(some ...sample) error {
	for i := range some {
		s := &some[i]
		s.Stack, s.Commit, s.setting = r.stack, r.commit, r.setting
		fmt.Fprint(r.log, s)
	}
	if err := samples(some).controlHolds(); err != nil { // now, and not after an hour
		fmt.Fprintln(r.log, err)
	}
	return samples(some).keep(r.results)
}
