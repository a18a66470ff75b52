package supervise

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
)

// DefaultStopTimeout is the default of Service.StopTimeout.
const DefaultStopTimeout = 10 * time.Second

// Service is a part of a process.
type Service struct {
	Name string
	// Run works until ctx ends. If it returns earlier, the whole group ends: with the error, or
	// cleanly after nil. After ErrDone the others continue.
	Run func(ctx context.Context) error
	// Ready, if not nil, is closed by the service once the next one may start.
	Ready <-chan struct{}
	// StopTimeout is how long Run may take to return after its context has ended; default
	// DefaultStopTimeout. With more, the process ends later if something hangs; with less, work
	// may be cut off.
	StopTimeout time.Duration
}

// Group is an ordered list of services that start and stop together.
type Group struct {
	Services []Service    // started first to last, stopped last to first
	Logger   *slog.Logger // nil: nothing is logged
}

// Run starts the services. When ctx ends, or the first of them returns, it stops all and
// returns. The error is that of the first service, with its name, joined with errors while
// stopping and with a *StuckError for services that did not stop in time. It is nil if only ctx
// ended.
func (g Group) Run(ctx context.Context) error {
	log := g.Logger
	if log == nil {
		log = logging.Discard()
	}
	r := &running{log: log, ended: make(chan *part, len(g.Services))}
	end, err := r.start(ctx, g.Services)
	for !end && r.live > 0 {
		select {
		case <-ctx.Done():
			end = true
		case p := <-r.ended:
			end, err = r.take(p)
		}
	}
	return errors.Join(err, r.stop())
}

// running is the state of a Run. Only Run's goroutine uses it. The parts send themselves to
// ended.
type running struct {
	log   *slog.Logger
	parts []*part
	live  int // parts that were not received from ended yet
	ended chan *part
}

type part struct {
	Service
	cancel context.CancelFunc
	done   chan struct{}
	err    error // valid after done is closed
	seen   bool  // the part was received from ended
}

// start starts each service once the one before it is ready. end is true if ctx ended, or a
// service ended the group with err.
func (r *running) start(ctx context.Context, services []Service) (end bool, err error) {
	for _, s := range services {
		if ctx.Err() != nil {
			return true, nil
		}
		// The services must not end with ctx, because they are stopped in order.
		own, cancel := context.WithCancel(context.WithoutCancel(ctx))
		p := &part{Service: s, cancel: cancel, done: make(chan struct{})}
		r.parts = append(r.parts, p)
		r.live++
		go func() {
			p.err = s.Run(own)
			close(p.done)
			r.ended <- p
		}()
		for ready := s.Ready; ready != nil; {
			select {
			case <-ready:
				ready = nil
			case <-ctx.Done():
				return true, nil
			case e := <-r.ended:
				if end, err := r.take(e); end {
					return true, err
				}
				if e == p {
					ready = nil // it ended before it was ready, so there is nothing to wait for
				}
			}
		}
	}
	return false, nil
}

// take handles a part that returned before it was told to stop. end reports whether that ends
// the group.
func (r *running) take(p *part) (end bool, err error) {
	r.live--
	p.seen = true
	r.log.Info("service ended", "service", p.Name, "err", p.err)
	switch {
	case errors.Is(p.err, ErrDone):
		return false, nil
	case p.err == nil:
		return true, nil
	default:
		return true, fmt.Errorf("%s: %w", p.Name, p.err)
	}
}

// stop stops the services from the last to the first, each with its time limit.
func (r *running) stop() error {
	var errs []error
	var stuck []string
	for i := len(r.parts) - 1; i >= 0; i-- {
		p := r.parts[i]
		p.cancel()
		limit := p.StopTimeout
		if limit <= 0 {
			limit = DefaultStopTimeout
		}
		timer := time.NewTimer(limit)
		select {
		case <-p.done:
			if !p.seen && !stopped(p.err) && !errors.Is(p.err, ErrDone) {
				errs = append(errs, fmt.Errorf("%s: %w", p.Name, p.err))
			}
		case <-timer.C:
			r.log.Error("service did not stop", "service", p.Name, "took", limit)
			stuck = append(stuck, p.Name)
		}
		timer.Stop()
	}
	if stuck != nil {
		errs = append(errs, &StuckError{Names: stuck})
	}
	return errors.Join(errs...)
}
