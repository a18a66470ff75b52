package sleep

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// Each round takes a second, which a pause adds to and a tick does not.
func TestWhenLoopsRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var at []int
		began := time.Now()
		work := func() {
			at = append(at, int(time.Since(began).Seconds()))
			For(t.Context(), time.Second)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		for range Rounds(ctx, 3*time.Second) {
			work()
		}
		ctx, cancel = context.WithTimeout(t.Context(), 8*time.Second)
		defer cancel()
		for range Ticks(ctx, 3*time.Second) {
			work()
		}
		if want := []int{0, 4, 8, 13, 16}; !slices.Equal(at, want) {
			t.Errorf("ran after %v seconds, want %v", at, want)
		}
	})
}
