package watchdog

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/health"
)

// A costly probe's success counts for costFactor times as long as the probe takes, but at most for maxReuse.
const (
	costFactor = 100
	maxReuse   = 5 * time.Second
)

// Throttled returns a probe that calls an expensive one less often on a slow machine. The cost is the
// shortest of the last five calls, which must all have succeeded, so that neither a hiccup nor a distant
// server makes a fast machine find a hang later.
func Throttled(probe health.Check) health.Check {
	var (
		mu    sync.Mutex // a call for an old process may still hang
		took  [5]time.Duration
		calls int
		until time.Time
	)
	return func(ctx context.Context) error {
		began := time.Now()
		mu.Lock()
		reuse := began.Before(until)
		mu.Unlock()
		if reuse {
			return nil
		}
		err := probe(ctx)
		mu.Lock()
		defer mu.Unlock()
		took[calls%len(took)] = time.Since(began)
		if err != nil {
			clear(took[:])
		}
		calls++
		until = began.Add(min(costFactor*slices.Min(took[:]), maxReuse))
		return err
	}
}
