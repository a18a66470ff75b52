package endpoints

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lb/pool"
)

func TestHealthOf(t *testing.T) {
	got := healthOf([]lb.BackendStatus{
		{Address: "10.0.0.1:6444", State: pool.Ready, Drained: true},
		{Address: "10.0.0.2:6444", State: pool.Ready, Foreign: true},
		{Address: "10.0.0.3:6444", State: pool.Starting},
		{Address: "10.0.0.4:6444", State: pool.Draining},
		{Address: "10.0.0.5:6444", State: pool.Ejected, Removed: true},
		{Address: "[fd00:0::6]:6444", State: pool.Ejected},
	})
	if want := (health{"10.0.0.1": true, "10.0.0.2": false, "10.0.0.4": false, "fd00::6": false}); !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

type planner func(h health, leased, deleted []string) (remove, restore []string)

func mistakes(p planner) (all []string) {
	for name, c := range map[string]struct {
		health                health
		leased, deleted, want string
	}{
		"one is lost":                {health{"a": true, "b": false}, "a b", "", "[b] []"},
		"it is still lost":           {health{"a": true, "b": false}, "a", "b", "[] []"},
		"it renews, but is unready":  {health{"a": true, "b": false}, "a b", "b", "[b] []"},
		"it is back":                 {health{"a": true, "b": true}, "a", "b", "[] [b]"},
		"it has renewed":             {health{"a": true, "b": true}, "a b", "b", "[] []"},
		"they swap":                  {health{"a": false, "b": true}, "a", "b", "[a] [b]"},
		"one has withdrawn, to stop": {health{"a": true, "b": true}, "a", "", "[] []"},
		"a new one":                  {health{"a": true}, "a b", "", "[] []"},
		"all seem lost":              {health{"a": false, "b": false}, "a b", "", "[] []"},
		"the ready one has no lease": {health{"a": true, "b": false}, "b", "", "[] []"},
	} {
		if got := fmt.Sprint(p(c.health, strings.Fields(c.leased), strings.Fields(c.deleted))); got != c.want {
			all = append(all, fmt.Sprintf("%s: %s, want %s", name, got, c.want))
		}
	}
	return all
}

func TestPlanAndItsMutants(t *testing.T) {
	for _, m := range mistakes(plan) {
		t.Error(m)
	}
	for name, mutant := range map[string]planner{
		"a ready server always remains": func(h health, leased, deleted []string) ([]string, []string) {
			h["other"] = true
			return plan(h, append(leased, "other"), deleted)
		},
		"every missing lease is ours": func(h health, leased, _ []string) ([]string, []string) { return plan(h, leased, []string{"a", "b"}) },
		"an unknown server is lost": func(h health, leased, deleted []string) ([]string, []string) {
			return plan(health{"a": h["a"], "b": h["b"]}, leased, deleted)
		},
	} {
		if len(mistakes(mutant)) == 0 {
			t.Errorf("not caught: %s", name)
		}
	}
}

// While the only API server starts, nothing may ask it or etcd five times a second.
func TestWithoutAReadyServerNothingIsAsked(t *testing.T) {
	k := &keeper{leads: func(context.Context) bool { t.Error("etcd was asked"); return false }}
	if settled, err := k.follow(t.Context(), health{"a": false}); !settled || err != nil {
		t.Errorf("settled: %v, %v", settled, err)
	}
}
