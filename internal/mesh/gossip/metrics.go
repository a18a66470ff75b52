package gossip

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/health"
)

type metrics struct {
	peers     *prometheus.GaugeVec
	health    prometheus.Gauge
	joins     *prometheus.CounterVec
	conflicts prometheus.Counter
	troubles  prometheus.Counter
}

func newMetrics(reg prometheus.Registerer) (*metrics, error) {
	m := &metrics{
		peers: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "hactl_gossip_peers", Help: "Nodes in each state, as this node sees them, itself included.",
		}, []string{"state"}),
		health: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "hactl_gossip_health_score", Help: "How far this node lags behind with its own probes; 0: not at all.",
		}),
		joins: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "hactl_gossip_joins_total", Help: "Attempts to reach configured peers that are missing, by result.",
		}, []string{"result"}),
		conflicts: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "hactl_gossip_conflicts_total", Help: "Messages of a second node under one name.",
		}),
		troubles: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "hactl_gossip_troubles_total", Help: "Warnings and errors of the gossip library, such as messages with a wrong key.",
		}),
	}
	return m, health.Register(reg, m.peers, m.health, m.joins, m.conflicts, m.troubles)
}

func (m *metrics) count(peers []Peer) {
	n := map[State]float64{}
	for _, p := range peers {
		n[p.State]++
	}
	for _, s := range []State{Unseen, Alive, Suspect, Dead, Left} {
		m.peers.WithLabelValues(string(s)).Set(n[s])
	}
}
