package agent

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
)

// partFailures reports the agent's parts that fail: as a metric, as events, and in the status.
type partFailures struct {
	group  *supervise.Group
	record func(event.Event)
	count  *prometheus.CounterVec
}

// newPartFailures sets group.Failed.
func newPartFailures(group *supervise.Group, record func(event.Event), r prometheus.Registerer) *partFailures {
	p := &partFailures{group: group, record: record, count: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "hactl_agent_part_failures_total", Help: "How often a part of the agent has failed and was restarted.",
	}, []string{"part"})}
	r.MustRegister(p.count)
	group.Failed = p.failed
	return p
}

func (p *partFailures) failed(f supervise.Failure, repeated bool) {
	p.count.WithLabelValues(f.Part).Inc()
	if !repeated {
		p.record(event.Event{Source: "agent", Unit: "agent/" + f.Part, Action: "restart", Reason: "it failed", Detail: f.Err.Error(), Result: "ok"})
	}
}

// Notices returns one for each part that has failed recently.
func (p *partFailures) Notices() (notices []status.WatchNotice) {
	for _, f := range p.group.Failures() {
		notices = append(notices, status.WatchNotice{
			Name: f.Part, Code: status.CodeAgentPartFailing, Since: f.Since,
			Text: fmt.Sprintf("the agent's part %q has failed and is restarted automatically (failures: %d): %v", f.Part, f.Count, f.Err),
		})
	}
	return notices
}
