package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/hactl/hactl/internal/failover"
)

const (
	visitTimeout = time.Second
	// clean is for how long no request must fail. A third of them go to a lost pod, so that is no chance.
	clean = 3 * time.Second
)

// appNoticed is what an application has noticed of an incident. The times count from its beginning.
type appNoticed struct {
	ByAddress, ByName  outage
	Replicas, Stateful figure // until the Deployment's pods, and the StatefulSet's, were ready on other nodes
	FalseAlarms        figure
	Commits, LostRows  figure `json:",omitzero"` // the database's pause, and the acknowledged rows that it lacks
}

// outage is what became of one kind of request.
type outage struct {
	Lasted figure // until the last one that failed was sent
	Failed figure
	Why    string `json:",omitempty"` // when each of them was sent, and the error of the last
}

// appMetrics returns the figures of one of appSamples.
func appMetrics(failure string) []metric {
	if failure == primaryLost || failure == primaryLostDefaults {
		return []metric{
			{"how long commits pause", func(s sample) figure { return s.App.Commits }, duration, resolution},
			{"acknowledged commits lost", func(s sample) figure { return s.App.LostRows }, number, 1},
		}
	}
	failed := []metric{
		{"failed requests by address", func(s sample) figure { return s.App.ByAddress.Failed }, number, 1},
		{"failed requests by name", func(s sample) figure { return s.App.ByName.Failed }, number, 1},
	}
	if failure == nodesPressed {
		return append([]metric{{"false alarms", func(s sample) figure { return s.App.FalseAlarms }, number, 1}}, failed...)
	}
	return append([]metric{
		{"how long requests by address fail", func(s sample) figure { return s.App.ByAddress.Lasted }, duration, resolution},
		{"how long requests by name fail", func(s sample) figure { return s.App.ByName.Lasted }, duration, resolution},
		{"until the Deployment has its replicas", func(s sample) figure { return s.App.Replicas }, duration, 1},
		{"until the StatefulSet's pod runs", func(s sample) figure { return s.App.Stateful }, duration, 1},
	}, failed...)
}

// visits has the results of requests, by when they were sent.
type visits struct {
	mu            sync.Mutex
	first, latest time.Time // of those that succeeded
	failed        []time.Time
	why           error // of the last of them to end
}

// run sends requests on a fixed schedule until ctx ends.
func (v *visits) run(ctx context.Context, rate int, visit func(context.Context) error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for tick := time.Tick(time.Second / time.Duration(rate)); ; {
		select {
		case <-ctx.Done():
			return
		case sent := <-tick:
			wg.Go(func() { v.note(sent, visit(context.WithoutCancel(ctx))) })
		}
	}
}

func (v *visits) note(sent time.Time, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case err != nil:
		v.failed, v.why = append(v.failed, sent), err
	case v.first.IsZero():
		v.first, v.latest = sent, sent
	case sent.After(v.latest):
		v.latest = sent
	}
}

// served reports whether requests have only succeeded for a while, after since. The latest ones may still fail.
func (v *visits) served(since time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.latest.Sub(slices.MaxFunc(append([]time.Time{since, v.first}, v.failed...), time.Time.Compare)) > clean+visitTimeout
}

// noticed must be called after run has returned.
func (v *visits) noticed(began time.Time) (o outage) {
	for _, sent := range v.failed {
		if sent.After(began) {
			o.Lasted.Value, o.Failed.Value = max(o.Lasted.Value, sent.Sub(began).Seconds()), o.Failed.Value+1
			o.Why += fmt.Sprintf("%.1f ", sent.Sub(began).Seconds())
		}
	}
	if o.Why != "" {
		o.Why += v.why.Error()
	}
	o.Lasted.Open = o.Failed.Value > 0 && !v.served(began)
	o.Failed.Open = o.Lasted.Open
	return o
}

// alarms counts how often a node is taken for lost: Kubernetes and hactl both taint it then.
type alarms struct {
	lost  map[string]bool
	count int
}

func (a *alarms) listed(_ string, nodes []*corev1.Node) {
	for _, n := range nodes {
		a.changed("", n)
	}
}

func (a *alarms) changed(_ watch.EventType, n *corev1.Node) {
	lost := takenForLost(*n)
	if a.lost == nil {
		a.lost = map[string]bool{}
	}
	if lost && !a.lost[n.Name] {
		a.count++
	}
	a.lost[n.Name] = lost
}

func takenForLost(n corev1.Node) bool {
	return slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool {
		return t.Key == failover.Taint || t.Key == corev1.TaintNodeUnreachable || t.Key == corev1.TaintNodeNotReady
	})
}
