package watchdog

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestACostlyProbeIsRareOnlyOnASlowMachine(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		takes []time.Duration // in turn
		err   error
		calls int // in 100 rounds
	}{
		"a fast machine":     {[]time.Duration{2 * ms}, nil, 100},
		"distant masters":    {[]time.Duration{2 * ms, 80 * ms, 80 * ms}, nil, 100},
		"a slow machine":     {[]time.Duration{40 * ms}, nil, 28},
		"a very slow one":    {[]time.Duration{900 * ms}, nil, 24},
		"a probe that fails": {[]time.Duration{900 * ms}, errBad, 100},
	} {
		synctest.Test(t, func(t *testing.T) {
			calls := 0
			probe := Throttled(func(context.Context) error {
				<-time.After(c.takes[calls%len(c.takes)])
				calls++
				return c.err
			})
			for range 100 {
				next := time.After(time.Second)
				if err := probe(t.Context()); (err == nil) != (c.err == nil) {
					t.Fatalf("%s: %v", name, err)
				}
				<-next
			}
			if calls != c.calls {
				t.Errorf("%s: %d calls, want %d", name, calls, c.calls)
			}
		})
	}
}
