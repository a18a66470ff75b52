package observe

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/agent/probe"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/status/trend"
)

// Figures survive the agent, and what does not answer is missing, not zero.
func TestTrends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "trends.json")
		member, silent := map[string]float64{}, false
		run := func(looks int) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(looks)*trend.Every+trend.Every/2)
			defer cancel()
			r := &Trends{
				File: file, Logger: logging.Discard(),
				Member: func(context.Context, ...string) (map[string]float64, error) {
					if silent {
						return nil, errors.New("no answer")
					}
					now := map[string]float64{sizeNow: 3 << 20, probe.SyncSum: member[probe.SyncSum] + 0.5, probe.SyncCount: member[probe.SyncCount] + 100, commitSum: 1, commitCount: 10}
					member = now
					return now, nil
				},
				Balancer: func(context.Context) (lb.Status, error) {
					if silent {
						return lb.Status{}, errors.New("no answer")
					}
					return lb.Status{Backends: []lb.BackendStatus{
						{Name: "m1", Connections: 7, Probe: lb.Probe{Answer: "ok", TookMS: 2}},
						{Name: "m2", Probe: lb.Probe{Answer: "silent", TookMS: 1000}},
					}}, nil
				},
			}
			if err := r.Run(ctx); err != nil {
				t.Error(err)
			}
		}
		run(1)
		silent = true
		run(1)
		silent = false
		run(2)
		got, err := trend.Read(file)
		if err != nil || len(got) != 4 {
			t.Fatalf("%v, %v", got, err)
		}
		for i, s := range got {
			if i == 1 {
				if s.Size != 0 || s.Sync != 0 || s.Backends != nil {
					t.Errorf("nothing answered, but the sample is %+v", s)
				}
				continue
			}
			if s.Size != 3<<20 || s.Sync != 0.005 || s.Commit != 0 || s.Backends["m1"] != (trend.Backend{Connections: 7, Probe: 0.002}) || s.Backends["m2"] != (trend.Backend{}) {
				t.Errorf("sample %d: %+v", i, s)
			}
		}
	})
}

// An average counts only what happened in between, within one process.
func TestAverage(t *testing.T) {
	at := func(sum, count float64) map[string]float64 { return map[string]float64{"s": sum, "n": count} }
	for _, c := range []struct {
		before, now map[string]float64
		want        float64
	}{
		{at(10, 100), at(14, 102), 2}, {nil, at(14, 102), 0}, {at(10, 100), at(10, 100), 0}, {at(10, 100), at(1, 20), 0}, {at(10, 100), at(1, 200), 0},
	} {
		if got := average(c.before, c.now, "s", "n"); got != c.want {
			t.Errorf("from %v to %v: %v, want %v", c.before, c.now, got, c.want)
		}
	}
}
