package lb

import (
	"math/rand/v2"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/lb/dataplane"
)

// router is the Balancer as a dataplane.Router. The data path's loops call its methods.
type router Balancer

func (r *router) Pick(tried []*dataplane.Target) *dataplane.Target {
	t, _ := r.pool.Pick(tried, rand.Uint64())
	return t
}

func (r *router) Alternative(tried []*dataplane.Target) *dataplane.Target {
	t, _ := r.pool.Alternative(tried, rand.Uint64())
	return t
}

// Trouble starts a probe of the backend at once, unless it only keeps being slow. After three failures in a row without a
// success, the backend is distrusted for a while, whatever its probes say.
func (r *router) Trouble(t *dataplane.Target, kind dataplane.Trouble) {
	m := (*r.byTarget.Load())[t]
	if m == nil {
		return
	}
	if kind == dataplane.Silent {
		m.prober.Nudge()
	} else {
		m.prober.Kick()
	}
	if broken, silent := t.Streak(); max(broken, silent) >= distrustStreak {
		latest.Wake(r.troubled)
	}
}
