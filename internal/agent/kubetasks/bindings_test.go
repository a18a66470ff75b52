package kubetasks

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
)

// Until an API server serves, the agent tries again soon. Then it checks now and then, and
// restores what somebody has removed.
func TestBindingsAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*bindingsEvery+bindingsEvery/2)
		defer cancel()
		began := time.Now()
		var at []time.Duration
		b := Bindings{Troubles: &Troubles{}, Logger: logging.Discard(), Bind: func(context.Context) ([]string, error) {
			at = append(at, time.Since(began).Round(bindingsEvery/10))
			if len(at) < 4 {
				return nil, errors.New("connection refused")
			}
			return nil, nil
		}}
		if err := b.Run(ctx); err != nil {
			t.Error(err)
		}
		if want := []time.Duration{0, 0, 0, 0, bindingsEvery, 2 * bindingsEvery}; !slices.Equal(at, want) {
			t.Errorf("looked after %v, want %v", at, want)
		}
	})
}
