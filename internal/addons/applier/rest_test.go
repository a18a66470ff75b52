package applier

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAnOverloadedMachineMakesFewerPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			ready            bool
			overloaded, want time.Duration
		}{
			{true, 0, 30 * time.Second},
			{true, 45 * time.Second, time.Minute},
			{true, time.Hour, 5 * time.Minute},
			{false, 0, 2 * time.Second},
			{false, time.Hour, 10 * time.Second},
		} {
			began := time.Now()
			a := &Applier{Overloaded: func() bool { return time.Since(began) < c.overloaded }}
			if a.rest(t.Context(), 2*time.Second, time.Second, c.ready); time.Since(began) != c.want {
				t.Errorf("%+v: the pause was %v", c, time.Since(began))
			}
		}
	})
}
