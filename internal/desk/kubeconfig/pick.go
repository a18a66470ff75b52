package kubeconfig

import (
	"context"
	"errors"
	"time"
)

const (
	headStart  = 200 * time.Millisecond // of each route over the next: what a dead master costs
	readyLimit = 2 * time.Second        // how long a route that is not ready waits for a better route
	pickLimit  = 10 * time.Second
)

// pick asks the routes in order, without waiting for slow ones, and returns the first that is ready. If none
// is, it returns why, and a route that has at least responded, or nil: the server's own error is the best
// message for the client.
func pick(ctx context.Context, routes []*route, probe func(context.Context, *route) error) (*route, error) {
	if len(routes) == 0 {
		return nil, errors.New("there is none")
	}
	ctx, cancel := context.WithTimeout(ctx, pickLimit)
	defer cancel()
	type result struct {
		route *route
		err   error
	}
	var (
		results  = make(chan result, len(routes))
		next     = time.NewTimer(0)
		waiting  = routes
		failures []error
		fallback *route
		enough   <-chan time.Time
	)
	defer next.Stop()
	for len(failures) < len(routes) {
		select {
		case <-next.C:
			if len(waiting) > 0 {
				r := waiting[0]
				waiting = waiting[1:]
				go func() { results <- result{r, probe(ctx, r)} }()
				next.Reset(headStart)
			}
		case got := <-results:
			if got.err == nil {
				return got.route, nil
			}
			if fallback == nil && errors.Is(got.err, errNotReady) {
				fallback, enough = got.route, time.After(readyLimit)
			}
			failures = append(failures, got.err)
			next.Reset(0)
		case <-enough:
			return fallback, errors.Join(failures...)
		}
	}
	return fallback, errors.Join(failures...)
}
