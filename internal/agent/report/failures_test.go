package report

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

// A part that panics shows up in the metrics, the events and the status.
func TestAFailingPartIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var group supervise.Group
		var events []event.Event
		registry := prometheus.NewRegistry()
		failures := NewPartFailures(&group, func(e event.Event) { events = append(events, e) }, registry)
		runs := 0
		err := group.Run(t.Context(), supervise.Part{Name: "trends", Run: func(context.Context) error {
			if runs++; runs > 3 {
				return supervise.ErrExit
			}
			panic("a bug")
		}})
		if err != nil || len(events) != 1 || events[0].Unit != "agent/trends" || events[0].Detail != "panic: a bug" {
			t.Errorf("%v; events: %+v", err, events)
		}
		if got, err := registry.Gather(); err != nil || len(got) != 1 || got[0].GetMetric()[0].GetCounter().GetValue() != 3 {
			t.Errorf("%v; metrics: %v", err, got)
		}
		node := Node{
			Watchdog: func() *status.Watchdog { return &status.Watchdog{} }, Quarantined: func() string { return "" },
			Notices: []func() []status.WatchNotice{failures.Notices},
		}
		w, err := node.watchdog(t.Context())
		if err != nil || len(w.Notices) != 1 || w.Notices[0].Code != status.CodeAgentPartFailing || !strings.HasSuffix(w.Notices[0].Text, "(failures: 3): panic: a bug") {
			t.Errorf("%v; status: %+v", err, w)
		}
	})
}
