package kubetasks

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/kube/apiclient"
)

// The agent writes what nodes read before it waits for those that leave. It tries again soon
// while that fails, and then now and then.
func TestNodesAreServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*nodesEvery+nodesEvery/2)
		defer cancel()
		published, removed := 0, 0
		publish := func(context.Context, bool) error {
			if published++; published < 4 {
				return errors.New("connection refused")
			}
			return nil
		}
		remove := func(ctx context.Context) error {
			removed++
			sleep.For(ctx, nodesEvery)
			return ctx.Err()
		}
		if err := (Nodes{Env: part.Env{Logger: logging.Discard()}}).run(ctx, always, publish, remove); err != nil {
			t.Error(err)
		}
		if published != 6 || removed != 3 {
			t.Errorf("published %d times, removed %d times, want 6 and 3", published, removed)
		}
	})
}

// An obstacle does not keep the agent from attending to nodes, and that does not delay its next attempt.
func TestPublishingIsRepeatedAfterAnObstacle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), nodesEvery/2)
		defer cancel()
		published, removed := 0, 0
		publish := func(context.Context, bool) error {
			if published++; published < 3 {
				return &apiclient.Obstacle{Object: "half-deleted Namespace kube-system"}
			}
			return nil
		}
		remove := func(ctx context.Context) error { removed++; <-ctx.Done(); return ctx.Err() }
		if err := (Nodes{Env: part.Env{Logger: logging.Discard()}}).run(ctx, always, publish, remove); err != nil || published != 3 || removed != 3 {
			t.Errorf("published %d times, removed %d times, want 3 each: %v", published, removed, err)
		}
	})
}

func always(context.Context) bool { return true }
