package kubetasks

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/config"
)

func TestOnlyALegacyDefaultIsReported(t *testing.T) {
	for _, tc := range []struct {
		written, effective string
		want               bool
	}{
		{"", config.Legacy, true}, {"", config.Strict, false}, {config.Legacy, config.Legacy, false}, {config.Strict, config.Strict, false},
	} {
		c := config.Default()
		c.Security.ConfigMaps = tc.written
		if err := undecided(c, config.Security{ConfigMaps: tc.effective}); (err != nil) != tc.want {
			t.Errorf("%+v: %v", tc, err)
		}
		c.Security = config.Security{Singletons: tc.written}
		effective := config.Security{Singletons: tc.effective}
		if err := undecided(c, effective); err != nil {
			t.Errorf("%+v, without programs of the user's: %v", tc, err)
		}
		hooked, own := *c, *c
		hooked.FrontDoor.VIPHooks.Release, own.Singletons = []string{"/bin/hook"}, []config.Singleton{{Name: "own", Command: []string{"/bin/own"}}}
		for _, c := range []*config.Cluster{&hooked, &own} {
			if err := undecided(c, effective); (err != nil) != tc.want {
				t.Errorf("%+v, with a program of the user's: %v", tc, err)
			}
		}
	}
}

func TestAFailedTaskIsRepeatedSoonAndWarnsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Minute)
		defer cancel()
		runs, warnings := 0, 0
		repeat(ctx, time.Hour, maxBackoff, func(context.Context) error {
			if runs++; runs < 4 {
				return errors.New("connection refused")
			}
			return nil
		}, func(error) { warnings++ })
		if runs != 5 || warnings != 1 {
			t.Errorf("%d runs and %d warnings, want 5 and 1", runs, warnings)
		}
	})
}
