package rotation

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// Others get a pause to learn a new CA, and another to replace their certificates. A later command
// keeps both without being told again.
func TestOverlapPausesBeforeAndAfterIssue(t *testing.T) {
	c := newCluster(t, "m1")
	c.agents("m1")
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	first := Begin(before, trust, issue, alone)
	first.Pause, first.Overlap = time.Hour, true
	r := Rotation{
		Store: c.store(), Masters: func() ([]string, error) { return c.names, nil }, Say: func(string) {}, retryEvery: 5 * time.Millisecond,
		Begin: func() (Spec, error) { return first, nil },
		Renew: func(context.Context, Spec) (string, error) { return "", nil },
	}
	for _, stage := range []Stage{Trust, Issue} {
		err := r.Run(ctx)
		now, getErr := r.Store.spec.Get(ctx)
		if later := (*PostponedError)(nil); !errors.As(err, &later) || getErr != nil || now.Value.Stage != stage {
			t.Fatalf("%v, %v, at %+v; want a pause at %s", err, getErr, now.Value, stage)
		}
		now.Value.Used = now.Value.Used.Add(-time.Hour)
		must.Get(r.Store.put(ctx, *now.Value, now.Revision))(t)
	}
	if err := r.Run(ctx); err != nil {
		t.Errorf("after both pauses: %v", err)
	}
}
