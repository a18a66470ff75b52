package nodefailover

import (
	"context"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/failover/probe"
	"github.com/hactl/hactl/internal/failover/witness"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/conditions"
)

// relistEvery is how often the watch begins again, with the certificates that the master has by then.
const relistEvery = 10 * time.Minute

// Controller is the agent's part.
type Controller struct {
	part.Env
	voters    func() []config.Master // the masters that are members of etcd
	prober    *probe.Prober
	witnesses *witness.Client
	connect   func() (*apiclient.Client, error)
	kept      func(ctx context.Context, node string, p failover.Promise) bool
	now       func() time.Time

	heldNodes atomic.Int64
	held      prometheus.Gauge
	moves     *prometheus.CounterVec

	mu       sync.Mutex
	nodes    map[string]node
	complete bool                            // they have been listed
	rings    map[failover.Pool]failover.Ring // nil: they must be made again
}

// node is what is kept of a Node.
type node struct {
	address    string // its IP address
	marked     bool
	fencer     bool // it runs one
	pool       failover.Pool
	scheduling *corev1.Node // only what decides whether a pod fits
	facts
}

// New returns a Controller, and registers its metrics.
func New(env part.Env) (*Controller, error) {
	trust, err := witness.OfMaster(env.Layout)
	if err != nil {
		return nil, err
	}
	c := &Controller{
		Env: env, voters: env.Etcd.Voters, witnesses: &witness.Client{Trust: trust}, now: time.Now, nodes: map[string]node{},
		prober:  &probe.Prober{TLS: trust.ClientConfigFor, Dial: (&net.Dialer{KeepAlive: -1}).DialContext},
		connect: func() (*apiclient.Client, error) { return kube.API(env.Layout.Kubeconfig("super-admin")) },
	}
	c.kept = c.witnesses.Kept
	c.register(env.Registerer)
	return c, nil
}

func (c *Controller) register(registry prometheus.Registerer) {
	c.held = prometheus.NewGauge(prometheus.GaugeOpts{Name: "hactl_nodes_held", Help: "Silent nodes that are left alone, because more than a third are."})
	c.moves = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "hactl_node_failovers_total", Help: "Nodes that this master has brought to a stage, or back.",
	}, []string{"stage"})
	registry.MustRegister(c.gauges()...)
	registry.MustRegister(c.held, c.moves,
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "hactl_nodes_silent", Help: "Nodes that this master no longer hears."}, func() float64 {
			h, _ := c.prober.Hearing()
			return float64(len(h.Silent))
		}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "hactl_nodes_unwatched", Help: "Nodes that this master has never heard."}, func() float64 {
			_, unknown := c.prober.Hearing()
			return float64(unknown)
		}))
}

// Run works until ctx ends.
func (c *Controller) Run(ctx context.Context) error {
	var all sync.WaitGroup
	defer c.witnesses.Close()
	defer c.prober.Wait()
	defer all.Wait()
	wake := make(chan struct{}, 1)
	all.Go(func() { c.follow(ctx) })
	all.Go(func() { c.lead(ctx, wake) })
	before := [2]int{}
	for range beat.Rounds(ctx, probe.Every) {
		c.prober.Round(ctx)
		if h, _ := c.prober.Hearing(); before != [2]int{len(h.Silent), len(h.Heard)} {
			before = [2]int{len(h.Silent), len(h.Heard)}
			latest.Wake(wake)
		}
	}
	return nil
}

// follow keeps the list of nodes. While the API is away, the last one stays.
func (c *Controller) follow(ctx context.Context) {
	for range sleep.Rounds(ctx, time.Second) {
		api, err := c.connect()
		if err != nil {
			continue // other parts report a missing kubeconfig
		}
		term, cancel := context.WithTimeout(ctx, relistEvery)
		apiclient.Follow(term, api, apiclient.Nodes, c.listed, c.changed)
		cancel()
		api.Close()
	}
}

func (c *Controller) listed(_ string, all []*corev1.Node) {
	names := map[string]bool{}
	for _, n := range all {
		c.changed(watch.Added, n)
		names[n.Name] = true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for name := range c.nodes {
		if !names[name] {
			c.forget(name)
		}
	}
	c.complete = true
}

func (c *Controller) changed(kind watch.EventType, n *corev1.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if kind == watch.Deleted {
		c.forget(n.Name)
		return
	}
	_, fencer := n.Annotations[failover.NonceAnnotation]
	scheduling := &corev1.Node{Spec: n.Spec, Status: corev1.NodeStatus{Allocatable: n.Status.Allocatable}}
	scheduling.Name, scheduling.Labels = n.Name, n.Labels
	now := node{conditions.NodeAddress(n), failover.StageOf(n.Spec.Taints) != config.FailoverOff, fencer, failover.PoolOf(n.Spec.Taints), scheduling, factsOf(n)}
	if old := c.nodes[n.Name]; old.address != now.address || old.fencer != now.fencer || old.pool != now.pool {
		c.rings = nil
	}
	c.nodes[n.Name] = now
	target := probe.Node{Marked: now.marked}
	if port := n.Status.DaemonEndpoints.KubeletEndpoint.Port; port > 0 && now.address != "" {
		target.Address = net.JoinHostPort(now.address, strconv.Itoa(int(port)))
	}
	c.prober.Set(n.Name, target)
}

func (c *Controller) forget(name string) {
	delete(c.nodes, name)
	c.rings = nil
	c.prober.Set(name, probe.Node{})
}

// Witness vouches for nodes until ctx ends.
func (c *Controller) Witness(ctx context.Context) error {
	ln, err := net.Listen("tcp", c.Self.WitnessAddress())
	if err != nil {
		return err
	}
	return witness.Serve(ctx, ln, c.witnesses.Trust, c)
}

// Gone implements witness.Master.
func (c *Controller) Gone(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, listed := c.nodes[name]
	return c.complete && !listed
}

// Terms implements witness.Master.
func (c *Controller) Terms(name string) (failover.Promise, bool) {
	var masters []failover.Witness
	for _, m := range c.voters() {
		masters = append(masters, failover.Witness{Address: m.WitnessAddress()})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rings == nil {
		c.rings = map[failover.Pool]failover.Ring{}
		for name, n := range c.nodes {
			if n.fencer && n.address != "" {
				c.rings[n.pool] = append(c.rings[n.pool], failover.Witness{Node: name, Address: net.JoinHostPort(n.address, strconv.Itoa(config.NodeWitnessPort))})
			}
		}
		for pool, all := range c.rings {
			c.rings[pool] = failover.NewRing(all)
		}
	}
	return c.rings[c.nodes[name].pool].Terms(name, masters), c.complete
}
