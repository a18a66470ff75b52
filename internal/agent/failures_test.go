package agent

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
	a := newAgent(t, false)
	synctest.Test(t, func(t *testing.T) {
		var group supervise.Group
		var events []event.Event
		registry := prometheus.NewRegistry()
		a.failures = newPartFailures(&group, func(e event.Event) { events = append(events, e) }, registry)
		runs := 0
		err := group.Run(t.Context(), supervise.Part{Name: "trends", Runner: supervise.Func(func(context.Context) error {
			if runs++; runs > 3 {
				return supervise.ErrExit
			}
			panic("a bug")
		})})
		if err != nil || len(events) != 1 || events[0].Unit != "agent/trends" || events[0].Detail != "panic: a bug" {
			t.Errorf("%v; events: %+v", err, events)
		}
		if got, err := registry.Gather(); err != nil || len(got) != 1 || got[0].GetMetric()[0].GetCounter().GetValue() != 3 {
			t.Errorf("%v; metrics: %v", err, got)
		}
		w, err := a.watchdogStatus(t.Context())
		if n := w.Notices; err != nil || len(n) != 1 || n[0].Code != status.CodeAgentPartFailing || !strings.HasSuffix(n[0].Text, "(failures: 3): panic: a bug") {
			t.Errorf("%v; status: %+v", err, w)
		}
	})
}
