package observe

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/addons"
)

// Addons is a collector of the add-ons' states. Every master reads them at each scrape, so that the series do not
// move with the applier. Without a quorum there are none.
type Addons struct {
	list func(context.Context) ([]addons.Addon, error)
}

// NewAddons returns a collector that reads from etcd.
func NewAddons(etcd clientv3.KV) Addons {
	return Addons{func(ctx context.Context) ([]addons.Addon, error) { return addons.List(ctx, etcd) }}
}

var (
	addonState   = prometheus.NewDesc("hactl_addon_state", "1 for the state that an add-on is in.", []string{"addon", "state"}, nil)
	addonObjects = prometheus.NewDesc("hactl_addon_objects", "Objects of an add-on.", []string{"addon"}, nil)
	addonReady   = prometheus.NewDesc("hactl_addon_ready_objects", "Objects of an add-on that are ready.", []string{"addon"}, nil)
	addonDrifted = prometheus.NewDesc("hactl_addon_drifted_objects", "Objects that differ, and that the add-on's policy leaves so.", []string{"addon"}, nil)
)

// Describe implements prometheus.Collector.
func (Addons) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{addonState, addonObjects, addonReady, addonDrifted} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c Addons) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	all, err := c.list(ctx)
	if err != nil {
		return // the agent's other metrics matter most now
	}
	gauge := func(d *prometheus.Desc, value int, labels ...string) {
		if m, err := prometheus.NewConstMetric(d, prometheus.GaugeValue, float64(value), labels...); err == nil { // a damaged key may not be UTF-8
			to <- m
		}
	}
	for _, a := range all {
		gauge(addonState, 1, a.Name, string(a.Status.State))
		gauge(addonObjects, a.Objects, a.Name)
		gauge(addonReady, a.Status.Ready, a.Name)
		gauge(addonDrifted, len(a.Status.Drifted), a.Name)
	}
}
