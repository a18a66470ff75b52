package converge

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
)

func TestTheLastStatusWaitsForMastersThatStart(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct {
		met       []string
		processes []status.Process
		readyIn   time.Duration
		want      status.Verdict
		starting  []string
	}{
		"it runs the same command":  {met: []string{m2}, readyIn: 20 * time.Second, want: status.Healthy},
		"its processes are new":     {processes: []status.Process{{Active: "activating"}}, readyIn: 20 * time.Second, want: status.Healthy},
		"it takes too long":         {met: []string{m2}, readyIn: never, want: status.Degraded, starting: []string{m2}},
		"it is down":                {readyIn: 20 * time.Second, want: status.Degraded},
		"its process keeps exiting": {met: []string{m2}, processes: []status.Process{{Active: "activating", Restarts: 9}}, readyIn: never, want: status.Degraded},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			for i := range c.processes {
				c.processes[i].Since = began
			}
			report := func(context.Context, *config.Cluster) (*status.Report, error) {
				if time.Since(began) >= c.readyIn {
					return &status.Report{Verdict: status.Healthy}, nil
				}
				return &status.Report{Verdict: status.Degraded, Time: time.Now(), Masters: []status.Master{{Name: m1}, {Name: m2, Processes: c.processes}}}, nil
			}
			r := New(Config{Report: report})
			r.Self.Name, r.Companions = m1, func() []string { return c.met }
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second)
			defer cancel()
			first, _ := report(ctx, nil)
			r.awaitOthers(ctx, first)
			if got := r.Result; got.Report.Verdict != c.want || !slices.Equal(got.Starting, c.starting) || ctx.Err() != nil {
				t.Errorf("%s: %s, starting %v, %v; want %s, %v", name, got.Report.Verdict, got.Starting, ctx.Err(), c.want, c.starting)
			}
		})
	}
}
