package pressure

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestATimeoutWaitsForAnOverloadedMachine(t *testing.T) {
	for busyFor, want := range map[time.Duration]time.Duration{0: time.Minute, 150 * time.Second: 3 * time.Minute, time.Hour: 6 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now() // the bubble's clock
			ctx, cancel := withTimeout(t.Context(), time.Minute, func() bool { return time.Since(began) < busyFor })
			defer cancel()
			ctx, stop := context.WithCancel(ctx)
			defer stop()
			<-ctx.Done()
			if got := time.Since(began); got != want || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
				t.Errorf("overloaded for %v: ended after %v with %v, want %v", busyFor, got, ctx.Err(), want)
			}
		})
	}
}
