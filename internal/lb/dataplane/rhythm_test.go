package dataplane

import (
	"math/rand/v2"
	"testing"
	"time"
)

// A client sends a request about every 3 s, and the answers take up to 400 ms. Its connection
// may be closed in each pause except the first, but never shortly before the next request.
func TestSpareIsFarFromTheNextRequest(t *testing.T) {
	const (
		period = 3000 // all in milliseconds
		least  = 500
		quiet  = 1000
	)
	ticks := func(ms int) int32 { return int32(ms / tickMS) }
	for phase := 0; phase < 1000; phase += 10 {
		rnd := rand.New(rand.NewPCG(1, uint64(phase)))
		c, spared, next := &conn{}, 0, 0
		for i := range 100 {
			asks := next
			if i == 0 {
				asks += 1500 // many clients connect at the same time
				c.up.last, c.down.last = ticks(asks), ticks(asks)
			}
			next = (i+1)*period + rnd.IntN(100)
			answered := asks + 1 + rnd.IntN(400)
			c.noteRequest(ticks(asks))
			c.up.last, c.down.last = ticks(asks), ticks(answered)
			found := false
			for now := asks - asks%1000 + phase; now < next; now += 300 {
				if now < answered || ticks(now)-c.lastBytes() < ticks(quiet) || c.ticksUntilNextRequest(ticks(now), true) == 0 {
					continue
				}
				found = true
				if next-now < least {
					t.Fatalf("phase %d: taken %v before the next request, %v after the last one (rhythm %d ticks)",
						phase, time.Duration(next-now)*time.Millisecond, time.Duration(now-asks)*time.Millisecond, c.rhythm)
				}
			}
			if !found {
				spared++
			}
		}
		if spared > 3 {
			t.Errorf("phase %d: never taken in %d of 100 pauses", phase, spared)
		}
	}
}

func TestSpare(t *testing.T) {
	for name, tc := range map[string]struct{ silent, rhythm, choice, anyway int32 }{
		"just answered":           {11, 30, 19, 19},
		"due soon":                {24, 30, 0, 0},
		"due":                     {30, 30, 0, 0},
		"a little late":           {31, 29, 0, 0},
		"late":                    {42, 30, 0, 12},
		"stopped speaking":        {600, 30, 570, 570},
		"in its first pause":      {30, 0, 0, 30},
		"has never spoken again":  {600, 0, 600, 600},
		"a short rhythm":          {10, 15, 5, 5},
		"a long one, not due":     {500, 600, 100, 100},
		"a long one, due soon":    {595, 600, 0, 0},
		"a long one, has stopped": {620, 600, 20, 20},
	} {
		c := &conn{rhythm: tc.rhythm}
		if got := c.ticksUntilNextRequest(tc.silent, true); got != tc.choice {
			t.Errorf("%s: %d ticks, want %d", name, got, tc.choice)
		}
		if got := c.ticksUntilNextRequest(tc.silent, false); got != tc.anyway {
			t.Errorf("%s, when all are to end: %d ticks, want %d", name, got, tc.anyway)
		}
	}
}
