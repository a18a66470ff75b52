package kubetasks

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
)

// The agent writes what nodes read before it waits for those that leave. It tries again soon
// while that fails, and then now and then.
func TestNodesAreServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		published, removed := 0, 0
		publish := func(context.Context) error {
			if published++; published < 4 {
				return errors.New("connection refused")
			}
			return nil
		}
		remove := func(ctx context.Context) error {
			removed++
			select {
			case <-ctx.Done():
			case <-time.After(nodesEvery):
			}
			return ctx.Err()
		}
		done := make(chan error)
		go func() { done <- Nodes{Logger: logging.Discard()}.run(ctx, publish, remove) }()
		time.Sleep(2*nodesEvery + nodesEvery/2)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if published != 6 || removed != 3 {
			t.Errorf("published %d times, removed %d times, want 6 and 3", published, removed)
		}
	})
}
