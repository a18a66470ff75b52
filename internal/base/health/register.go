package health

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// Register registers metrics with reg. If reg is nil, it does nothing. It returns an error if a metric
// is already registered.
func Register(reg prometheus.Registerer, metrics ...prometheus.Collector) error {
	if reg == nil {
		return nil
	}
	var errs []error
	for _, m := range metrics {
		errs = append(errs, reg.Register(m))
	}
	return errors.Join(errs...)
}

// Bool is the value of a gauge that says yes or no.
func Bool(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}
