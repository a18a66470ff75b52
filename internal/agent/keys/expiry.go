package keys

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/pki"
)

// RegisterCAExpiry exports when each CA expires, because nothing renews a CA automatically.
func RegisterCAExpiry(registry prometheus.Registerer, store *pki.Store) {
	desc := prometheus.NewDesc("hactl_ca_end_timestamp_seconds", "When a CA of the cluster expires.", []string{"ca"}, nil)
	registry.MustRegister(prometheus.CollectorFunc(func(out chan<- prometheus.Metric) {
		for ca, end := range store.CAExpiry() {
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(end.Unix()), ca)
		}
	}))
}
