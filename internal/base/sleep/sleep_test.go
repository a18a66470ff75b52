package sleep

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		for _, c := range []struct {
			d, took time.Duration
			live    bool
		}{{time.Minute, time.Minute, true}, {time.Minute, 30 * time.Second, false}, {0, 0, false}} {
			began := time.Now()
			if live := For(ctx, c.d); live != c.live || time.Since(began) != c.took {
				t.Errorf("For(%v) = %v after %v, want %v after %v", c.d, live, time.Since(began), c.live, c.took)
			}
		}
	})
}
