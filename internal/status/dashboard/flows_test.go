package dashboard

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/status"
)

// A line is as wide as its connections are many. What a silent balancer does is unknown, not nothing.
func TestFlows(t *testing.T) {
	r := report(t, "healthy")
	r.Balancers[0].Backends = []status.Backend{
		{Name: "m1", State: status.BackendReady, Connections: 100}, {Name: "m2", State: status.BackendReady}, {Name: "m3", State: "ejected"},
		{Name: "left", State: status.BackendRemoved, Connections: 7},
	}
	r.Balancers[1].Backends = []status.Backend{
		{Name: "m1", State: status.BackendReady, Connections: 50}, {Name: "m2", State: "draining", Connections: 1}, {Name: "m3", State: "ejected"},
	}
	r.Balancers[0].Connections, r.Balancers[1].Connections, r.Balancers[2].Backends = 100, 51, nil
	p := drawFlows(r, []string{"m1", "m2", "m3"})
	var got []string
	for _, x := range p.Rows {
		got = append(got, fmt.Sprintf("%s: %s, %s", x.Name, x.Out, x.In))
	}
	for _, l := range p.Lines {
		got = append(got, fmt.Sprintf("%s %.0f %s", l.Kind, l.Width, l.Title))
	}
	if text := strings.Join(got, "\n"); text != `m1: 100, at least 150
m2: 51, at least 1
m3: unknown, unknown
flow 10 m1 → m1: ready, connections: 100
idle 1 m1 → m2: ready, connections: 0
flow 5 m2 → m1: ready, connections: 50
ends 1 m2 → m2: draining, connections: 1` {
		t.Error(text)
	}
	r.Balancers[2].Backends = []status.Backend{}
	if got := drawFlows(r, []string{"m1", "m2", "m3"}).Rows[2]; got.In != "no new clients" || !got.OutKnown {
		t.Errorf("no balancer uses m3: %+v", got)
	}
}
