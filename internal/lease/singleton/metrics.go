package singleton

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/lease"
)

// hasLease reports whether the candidate holds the lock, even if its work is being stopped.
func hasLease(s lease.Status) bool { return s.Role == lease.Holding || s.Role == lease.Stopping }

// RegisterMetrics registers podmaster's counters and gauges with reg, and returns Events that count.
func RegisterMetrics(reg prometheus.Registerer, e *lease.Elector) Events {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: "hactl_singleton_" + name, Help: help})
	}
	gauge := func(name, help string, f func(lease.Status) float64) prometheus.GaugeFunc {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "hactl_lease_" + name, Help: help}, func() float64 {
			s, _ := e.Status()
			return f(s)
		})
	}
	starts := counter("starts_total", "Starts of the work.")
	ends := counter("ends_total", "Ends of the work, wanted or not.")
	unhealthy := counter("health_failures_total", "Failed health probes of the work.")
	reg.MustRegister(starts, ends, unhealthy,
		gauge("holding", "1 while this candidate holds the lock.", func(s lease.Status) float64 { return health.Bool(hasLease(s)) }),
		gauge("token", "Fencing token of the own lease; 0 without one.", func(s lease.Status) float64 { return float64(s.Token) }),
		gauge("store_up", "1 when the store's last answer was a good one.", func(s lease.Status) float64 { return health.Bool(s.Loops > 0 && s.Err == nil) }),
		gauge("renewal_seconds", "How long the last answered renewal took.", func(s lease.Status) float64 { return s.Took.Seconds() }),
		gauge("renewed_age_seconds", "Since the last answered renewal was sent; 0 when not holding.", func(s lease.Status) float64 {
			if !hasLease(s) {
				return 0
			}
			return (e.Config().Clock.Now() - s.Renewed).Seconds()
		}),
	)
	return Events{
		Started: func(int) { starts.Inc() },
		Ended:   func(string) { ends.Inc() },
		Health: func(err error) {
			if err != nil {
				unhealthy.Inc()
			}
		},
	}
}
