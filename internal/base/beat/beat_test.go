package beat

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestTasksFallIntoStep(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		period := time.Duration(1+r.IntN(120)) * 500 * time.Millisecond
		now := time.Duration(r.Int64N(1 << 60))
		for range 10 {
			p := pause(now, period)
			if (p - period).Abs() > period/20 {
				t.Fatalf("at %d: a pause of %v for a period of %v", now, p, period)
			}
			now += p
		}
		// A task that takes a little time remains in step.
		for _, took := range []time.Duration{0, period / 25} {
			if next := now + took + pause(now+took, period); next != now+period || next%period != 0 {
				t.Fatalf("period %v: ran at %d for %v, and runs again at %d", period, now, took, next)
			}
		}
	}
}
