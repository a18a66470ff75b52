package egress

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/health"
)

// Values of the label "route".
const (
	routeNode   = "node"
	routeDirect = "direct"
)

type metrics struct {
	dials           *prometheus.CounterVec
	connections     *prometheus.GaugeVec
	closed, refused prometheus.Counter
}

func newMetrics(reg prometheus.Registerer, tunnels func() int) (*metrics, error) {
	m := &metrics{
		dials: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "hactl_egress_dials_total", Help: "Connections that the API server asked for.",
		}, []string{"route", "result"}),
		connections: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "hactl_egress_connections", Help: "Open connections of the API server.",
		}, []string{"route"}),
		closed: prometheus.NewCounter(prometheus.CounterOpts{Name: "hactl_egress_tunnels_closed_total", Help: "Tunnels that were lost or replaced."}),
		refused: prometheus.NewCounter(prometheus.CounterOpts{Name: "hactl_egress_tunnels_refused_total",
			Help: "Connections that did not prove to be a node's or a master's."}),
	}
	for _, route := range []string{routeNode, routeDirect} {
		m.connections.WithLabelValues(route)
		m.dials.WithLabelValues(route, "ok")
		m.dials.WithLabelValues(route, "failed")
	}
	open := prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "hactl_egress_tunnels", Help: "Nodes through which this master can reach Services."},
		func() float64 { return float64(tunnels()) })
	return m, health.Register(reg, m.dials, m.connections, m.closed, m.refused, open)
}

func (m *metrics) dialed(route string, err error) {
	result := "ok"
	if err != nil {
		result = "failed"
	}
	m.dials.WithLabelValues(route, result).Inc()
}
