package kubetasks

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/sleep"
)

// The member leads in the second and fourth ten seconds. In between, another master may have written its own
// configuration. A question that fails looks like a follower's answer.
func TestANewLeaderActsAtOnce(t *testing.T) {
	env := part.Env{Logger: logging.Discard()}
	for name, run := range map[string]func(ctx context.Context, leads func(context.Context) bool, act func()){
		"it publishes": func(ctx context.Context, leads func(context.Context) bool, act func()) {
			publish := func(_ context.Context, leads bool) error {
				if leads {
					act()
				}
				return nil
			}
			_ = Nodes{Env: env}.run(ctx, leads, publish, func(ctx context.Context) error { sleep.For(ctx, nodesEvery); return ctx.Err() })
		},
		"it sets the policy": func(ctx context.Context, leads func(context.Context) bool, act func()) {
			Security{Env: env}.keep(ctx, leads, func(context.Context) error { act(); return nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
				defer cancel()
				began, acted := time.Now(), []int(nil)
				period := func() int { return int(time.Since(began) / (10 * time.Second)) }
				run(ctx, func(context.Context) bool { return period()%2 == 1 }, func() { acted = append(acted, period()) })
				if !slices.Equal(acted, []int{1, 3}) {
					t.Errorf("it has acted in the periods %v, want 1 and 3", acted)
				}
			})
		})
	}
}
