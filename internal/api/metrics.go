package api

import (
	"fmt"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/health"
)

type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec

	readerEnds *prometheus.GaugeVec
}

// newMetrics creates the package's metrics, and registers them unless reg is nil.
func newMetrics(reg prometheus.Registerer) (*metrics, error) {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "hactl_api_requests_total",
			Help: "Requests to the agent's API, by pattern (empty: none matched) and status code.",
		}, []string{"pattern", "code"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "hactl_api_request_seconds",
			Help:    "Time to respond to a request to the agent's API.",
			Buckets: []float64{.001, .005, .02, .1, .5, 1, 5},
		}, []string{"pattern"}),
		readerEnds: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "hactl_api_reader_certificate_end_timestamp_seconds",
			Help: "When the certificate expires that a reader, such as Prometheus, last used.",
		}, []string{"reader"}),
	}
	if err := health.Register(reg, m.requests, m.seconds, m.readerEnds); err != nil {
		return nil, fmt.Errorf("register the API's metrics: %w", err)
	}
	return m, nil
}

func (m *metrics) observe(pattern string, code int, took time.Duration) {
	m.requests.WithLabelValues(pattern, strconv.Itoa(code)).Inc()
	m.seconds.WithLabelValues(pattern).Observe(took.Seconds())
}
