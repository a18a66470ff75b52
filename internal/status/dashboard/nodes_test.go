package dashboard

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/must"
)

func workers(n int) (all []status.KubeNode) {
	for i := range n {
		all = append(all, status.KubeNode{Name: fmt.Sprint("w", i+1), Address: fmt.Sprintf("10.245.%d.%d", 1+i/200, 21+i%200), Version: "v1.36.3", State: "Ready"})
	}
	return all
}

func TestNodesAreShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var nodes []status.KubeNode
		var fails error
		d, err := New(Config{
			Report: func(context.Context) *status.Report { return report(t, "healthy") },
			Events: func(context.Context) ([]event.Event, []string, error) { return nil, nil, nil },
			Nodes:  func(context.Context, *status.Report) ([]status.KubeNode, error) { return nodes, fails },
		})
		must.Do(t, err)
		after := func(wait time.Duration, wants ...string) {
			t.Helper()
			time.Sleep(wait)
			shows(t, d, "/", wants...)
		}
		const none = `aria-label="nodes" hidden`
		after(0, none)
		nodes = workers(5000)
		nodes[4998].State, nodes[4999].State, nodes[4999].Roles = "Ready,SchedulingDisabled", "NotReady", evil
		after(fresh, none) // not asked again yet
		after(nodesFresh, "4999 of 5000 ready", "Only 4999 of 5000 nodes are ready", `<table><tr><td><b>w5000</b></td><td class="bad">NotReady`, `<td class="odd">Ready,SchedulingDisabled`, "and 4988 more")
		nodes, fails = nil, errors.New("no API server is ready")
		after(nodesFresh, "no API server is ready", "when last checked", `<td class="unknown">NotReady`)
		nodes, fails = workers(2), nil
		after(fresh, "2 of 2 ready")
	})
}

func TestASilentNodeIsNotReady(t *testing.T) {
	d, r := hostile(t), report(t, "healthy")
	r.Failover = &status.Failover{Level: "fence", Nodes: 3, Silent: []status.SilentNode{{Name: "w2", Stage: "fence"}}}
	status.Judge(r)
	d.latest = snapshot{report: r, nodes: nodeList{all: workers(3)}}
	shows(t, d, "/", "not every node does", "2 of 3 ready", `<table><tr><td><b>w2</b></td><td class="bad">given up`)
	for action, want := range map[string]string{
		"hold": "hactl does nothing more about nodes: no fence", "delete": "agent: delete node/w2: no fence",
		"traffic": "node w2 is silent, and out of Services", "back": "node w2 is back", "warn": "node w2: no fence",
	} {
		if got, _, _ := describeEvent(event.Event{Source: "agent", Unit: "node/w2", Action: action, Reason: "no fence"}, 0); got != want {
			t.Errorf("%s: %q, want %q", action, got, want)
		}
	}
}
