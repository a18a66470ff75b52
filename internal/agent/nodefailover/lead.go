package nodefailover

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/status/event"
)

// For a while after this master's hearing has changed, passes and steps follow each other quickly.
const (
	quickFor   = 30 * time.Second
	quickEvery = 200 * time.Millisecond
	slowEvery  = 5 * time.Second
)

// sweepEvery is the pause between two searches for released pods that were left behind.
const sweepEvery = time.Minute

// leader is what only counts while this master's member leads.
type leader struct {
	*Controller
	peers     map[string]*peer
	incidents map[string]*incident
	holding   bool
	tasks     sync.WaitGroup
}

func (c *Controller) lead(ctx context.Context, wake <-chan struct{}) {
	l := &leader{Controller: c, peers: map[string]*peer{}, incidents: map[string]*incident{}}
	var quickUntil, nextSweep time.Time
	for ctx.Err() == nil {
		pause := slowEvery
		if time.Now().Before(quickUntil) {
			pause = quickEvery
		}
		select {
		case <-ctx.Done():
		case <-wake:
			quickUntil = time.Now().Add(quickFor)
		case <-time.After(pause):
		}
		verdicts := l.verdicts(ctx)
		l.pass(ctx, verdicts)
		if verdicts != nil && l.now().After(nextSweep) {
			nextSweep = l.now().Add(sweepEvery)
			l.tasks.Go(func() { l.sweep(ctx, verdicts) })
		}
	}
	l.tasks.Wait()
	l.pass(ctx, nil)
	for _, o := range l.peers {
		o.close()
	}
}

// sweep readopts the pods that a node's return has missed: a webhook was down, or somebody has removed the mark.
func (l *leader) sweep(ctx context.Context, verdicts map[string]failover.Verdict) {
	api, err := l.connect()
	if err != nil {
		return // other parts report a missing kubeconfig
	}
	defer api.Close()
	err = readopt(ctx, api, func(node string) bool { return !verdicts[node].Marked && !verdicts[node].Silent })
	if err != nil && ctx.Err() == nil {
		l.Logger.Warn("released pods cannot return to their ReplicaSets yet", "err", err)
	}
}

// verdicts returns none unless this master leads.
func (l *leader) verdicts(ctx context.Context) map[string]failover.Verdict {
	var marked []string
	l.mu.Lock()
	nodes := map[string]failover.Pool{}
	for name, n := range l.nodes {
		nodes[name] = n.pool
		if n.marked {
			marked = append(marked, name)
		}
	}
	l.mu.Unlock()
	if len(nodes) == 0 || !l.Etcd.IsLeader(ctx) {
		return nil
	}
	voters := l.voters()
	return failover.Tally(l.hearings(ctx, voters), len(voters), nodes, marked)
}

// pass begins a step for each node that is due one. A slow step holds up no other node.
func (l *leader) pass(ctx context.Context, verdicts map[string]failover.Verdict) {
	for name, in := range l.incidents {
		if v := verdicts[name]; !v.Acts() && !v.Marked && in.TryLock() {
			in.disconnect()
			delete(l.incidents, name)
		}
	}
	held := 0
	for name, v := range verdicts {
		if v.Held && !v.Heard {
			held++
		}
		if !v.Acts() && !v.Marked {
			continue
		}
		if l.incidents[name] == nil {
			l.incidents[name] = &incident{Controller: l.Controller, name: name, began: l.now()}
		}
		if in := l.incidents[name]; in.TryLock() {
			l.tasks.Go(func() {
				defer in.Unlock()
				in.reconcile(ctx, v, func(node string) bool { return verdicts[node].Silent })
			})
		}
	}
	l.held.Set(float64(held))
	l.heldNodes.Store(int64(held))
	if held > 0 && !l.holding {
		l.Record(event.Event{
			Source: "agent", Unit: "nodes", Action: "hold", Reason: "more than a third of the nodes are silent",
			Detail: fmt.Sprintf("%d nodes; Kubernetes' own timers apply to them", held),
		})
	}
	l.holding = held > 0
}
