package watchdog

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/health"
)

// prober calls a check with a timeout. While a call hangs, further ones fail without calling
// the check.
type prober struct {
	mu      sync.Mutex
	running time.Time // when the present call began; zero: there is none
}

// probe returns the check's error, or another error if the check does not return within
// timeout, or an earlier call still hangs. A nil check succeeds.
func (p *prober) probe(ctx context.Context, timeout time.Duration, check health.Check) error {
	if check == nil {
		return nil
	}
	p.mu.Lock()
	if !p.running.IsZero() {
		since := p.running
		p.mu.Unlock()
		return fmt.Errorf("no answer since %v: %w", time.Since(since).Round(time.Millisecond), context.DeadlineExceeded)
	}
	p.running = time.Now()
	p.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		err := check(ctx)
		p.mu.Lock()
		p.running = time.Time{}
		p.mu.Unlock()
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil && ctx.Err() != nil {
			return fmt.Errorf("no answer within %v: %w", timeout, err)
		}
		return err
	case <-ctx.Done():
		return fmt.Errorf("no answer within %v: %w", timeout, ctx.Err())
	}
}

// probeValue is like probe, for a call that returns a value. With an error, it returns the zero value.
func probeValue[T any](ctx context.Context, p *prober, timeout time.Duration, call func(context.Context) (T, error)) (value T, err error) {
	answer := make(chan T, 1)
	err = p.probe(ctx, timeout, func(ctx context.Context) error {
		v, err := call(ctx)
		answer <- v
		return err
	})
	if err != nil {
		return value, err
	}
	return <-answer, nil
}
