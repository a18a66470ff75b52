package unitwatch

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
)

func TestWatcher(t *testing.T) {
	const s, never = time.Second, 10 * time.Minute
	for name, c := range map[string]struct {
		every, until   time.Duration // it fails
		exit, line     string
		warns, givesUp time.Duration
	}{
		"it failed before the wait": {s, 0, "exit status 203", "old", never, never},
		"it fails once":             {5 * s, 5 * s, "exit status 1", "once", never, never},
		"it cannot be executed":     {s, never, "exit status 203", "Permission denied", 3 * s, 4 * s},
		"a wrong file":              {s, never, "exit status 1", "invalid policy", 3 * s, 62 * s},
		"a kubelet":                 {10 * s, never, "exit status 1", "swap is on", 20 * s, 70 * s},
		"it recovers":               {s, 50 * s, "exit status 1", "address in use", 3 * s, never},
		"another server is down":    {s, never, "exit status 1", "connection refused", 3 * s, never},
		"it waits, and then exits":  {21 * s, never, "exit status 255", "no storage", 42 * s, never},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, warned, said := time.Now(), never, ""
			w := &Watcher{
				State: func(context.Context, string) (units.State, error) {
					return units.State{Active: units.Active, Restarts: 254 + int(min(time.Since(began), c.until)/c.every), LastExit: c.exit}, nil
				},
				LastError: func(context.Context, string) string { return c.line },
				Say:       func(format string, args ...any) { warned, said = time.Since(began), fmt.Sprintf(format, args...) },
			}
			err := steps.Wait{Every: s, Patience: never}.Until(t.Context(), func(ctx context.Context) (string, error) { return "waits", w.Check(ctx, "a") })
			why := fmt.Sprintf("a keeps failing (%s): %s", c.exit, c.line)
			if warned != c.warns || warned != never && !strings.HasPrefix(said, "warning: "+why) {
				t.Errorf("%s: after %v: %q", name, warned, said)
			}
			if took := time.Since(began); took != c.givesUp || took != never && err.Error() != why {
				t.Errorf("%s: after %v: %v", name, took, err)
			}
		})
	}
}
