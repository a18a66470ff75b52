package observe

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/addons"
)

func TestAddonMetrics(t *testing.T) {
	var failure error
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(Addons{list: func(context.Context) ([]addons.Addon, error) {
		return []addons.Addon{{
			Record: addons.Record{Name: "dns", Objects: 6},
			Status: addons.Status{State: addons.Degraded, Ready: 5, Drifted: make([]addons.Ref, 2)},
		}}, failure
	}})
	families, err := registry.Gather()
	var got []string
	for _, f := range families {
		line := f.GetName()
		for _, l := range f.Metric[0].Label {
			line += " " + l.GetName() + "=" + l.GetValue()
		}
		got = append(got, fmt.Sprint(line, " ", f.Metric[0].Gauge.GetValue()))
	}
	want := []string{
		"hactl_addon_drifted_objects addon=dns 2", "hactl_addon_objects addon=dns 6", "hactl_addon_ready_objects addon=dns 5",
		"hactl_addon_state addon=dns state=degraded 1",
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
	failure = errors.New("no quorum")
	if families, err := registry.Gather(); err != nil || len(families) > 0 {
		t.Errorf("without etcd: %v, %v; want no series, and a scrape that succeeds", families, err)
	}
}
