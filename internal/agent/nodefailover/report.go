package nodefailover

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/status"
)

// facts is what the status says of a Node.
type facts struct {
	mark     status.SilentNode // it only counts if the node is marked
	noFence  string            // why it cannot fence itself; empty: it can
	cordoned bool
}

func factsOf(n *corev1.Node) facts {
	f := facts{mark: status.SilentNode{Name: n.Name, Stage: failover.StageOf(n.Spec.Taints).String(), Since: failover.MarkedAt(n.Spec.Taints).UTC()}}
	f.cordoned = n.Spec.Unschedulable
	if _, promised := failover.ParsePromise(n.Annotations[failover.PromiseAnnotation]); !promised {
		why := cmp.Or(n.Annotations[failover.ProblemAnnotation], "its fencer has promised nothing")
		f.noFence = why[:min(len(why), 300)] // the node has written it
	}
	return f
}

// Report returns this master's view for the status; nil if it knows no nodes.
func (c *Controller) Report() *status.Failover {
	if f := c.report(); f.Nodes > 0 {
		return &f
	}
	return nil
}

func (c *Controller) report() status.Failover {
	f := status.Failover{Level: c.Cluster.Failover().String(), Held: int(c.heldNodes.Load())}
	_, f.Unwatched = c.prober.Hearing()
	c.mu.Lock()
	defer c.mu.Unlock()
	f.Nodes, f.Limit = len(c.nodes), failover.Limit(len(c.nodes))
	size := map[failover.Pool]int{}
	for _, n := range c.nodes {
		size[n.pool]++
	}
	for _, name := range slices.Sorted(maps.Keys(c.nodes)) {
		n := c.nodes[name]
		if n.marked {
			f.Silent = append(f.Silent, n.mark)
		}
		hooked := len(c.Cluster.FenceHook) > 0 && n.noFence != failover.Stopped
		if c.fences() && n.noFence != "" && !hooked && size[n.pool] > 1 { // else its pods have nowhere to go
			f.Unfenced = append(f.Unfenced, status.UnfencedNode{Name: name, Why: n.noFence})
		}
	}
	return f
}

// maintenanceLasts is for how long a cordoned node is expected to be silent.
const maintenanceLasts = time.Hour

// missed counts the marked nodes, except those that are probably in maintenance.
func (c *Controller) missed() (count float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		inMaintenance := n.cordoned && c.now().Sub(n.mark.Since) <= maintenanceLasts
		if n.marked && !inMaintenance {
			count++
		}
	}
	return count
}

// gauges has the counts of the report that alerts need.
func (c *Controller) gauges() []prometheus.Collector {
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "hactl_nodes_marked", Help: "Nodes that have the taint " + failover.Taint + "; a cordoned one only after an hour.",
		}, c.missed),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "hactl_nodes_unfenced", Help: "Nodes that neither they nor a hook can fence, although nodeFailover is fence.",
		}, func() float64 { return float64(len(c.report().Unfenced)) }),
	}
}
