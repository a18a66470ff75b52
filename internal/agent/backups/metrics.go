package backups

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/health"
)

// register registers the metrics that docs/reference/metrics.md lists.
func (b *Scheduler) register() {
	gauge := func(name, help string, value func(ledger.State) float64) {
		b.Registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return value(*b.state.Load()) }))
	}
	gauge("hactl_backup_last_success_timestamp_seconds", "When the cluster's newest stored backup was made; 0: never.", func(s ledger.State) float64 {
		if s.Last().IsZero() {
			return 0
		}
		return float64(s.Last().Unix())
	})
	gauge("hactl_backup_interval_seconds", "How often the cluster makes a backup; 0: never.", func(ledger.State) float64 {
		if len(b.Plan.To) == 0 {
			return 0
		}
		return b.Plan.Every.Seconds()
	})
	gauge("hactl_backup_places_failing", "Destinations that did not get the last backup.", func(s ledger.State) float64 {
		if s.Failed != nil {
			return float64(len(b.Plan.To))
		}
		return count(s.Destinations, func(p ledger.Destination) bool { return p.Failed != nil })
	})
	gauge("hactl_backup_prune_failing", "Destinations in which old backups cannot be removed.", func(s ledger.State) float64 {
		return count(s.Destinations, func(p ledger.Destination) bool { return p.Unpruned != nil })
	})
	gauge("hactl_backup_rehearsal_failing", "1 when the test restore of the newest backup failed.", func(s ledger.State) float64 {
		return health.Bool(s.TestRestore != nil && s.TestRestore.Error != "")
	})
}

func count(places []ledger.Destination, which func(ledger.Destination) bool) (n float64) {
	for _, p := range places {
		if which(p) {
			n++
		}
	}
	return n
}
