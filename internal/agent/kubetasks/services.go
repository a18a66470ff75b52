package kubetasks

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/base/inject"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/egress"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/status"
)

const (
	servicesEvery = 30 * time.Second
	reachTimeout  = 5 * time.Second
	maxProbed     = 32 // Services in one round
	// startRounds is for how many rounds a Service may refuse. Many webhooks are ready before they listen, because
	// they wait for the kubelet to mount their certificate.
	startRounds = 10
	maxNamed    = 3 // in a notice
)

// ServiceCheck connects to the Services of webhooks and aggregated APIs the way this master's API server
// does, and looks for APIServices that are down. It reports what it finds twice in a row.
type ServiceCheck struct {
	part.Env
	Troubles *Troubles

	unreachable, down findings
	refusals          map[string]int // the rounds in a row in which a Service has refused
}

// findings remembers the faults of the last round, by object.
type findings struct {
	last  map[string]string
	count prometheus.Gauge
}

// confirm returns the faults that the last round had, too; nil if there are none.
func (f *findings) confirm(now map[string]string) error {
	var both []string
	var first status.NoticeFacts
	for _, name := range slices.Sorted(maps.Keys(now)) {
		if _, again := f.last[name]; again {
			first = cmp.Or(first, status.NoticeFacts{Object: name, Refused: isRefusal(now[name])})
			both = append(both, fmt.Sprintf("%s (%.300s)", name, plain.Text(now[name])))
		}
	}
	f.last = now
	f.count.Set(float64(len(both)))
	if len(both) > maxNamed {
		both = append(both[:maxNamed], fmt.Sprintf("and %d more", len(both)-maxNamed))
	}
	if len(both) == 0 {
		return nil
	}
	return trouble{errors.New(strings.Join(both, ", ")), first}
}

// isRefusal reports whether a Service has refused a connection, rather than this master's proxy, which has a unix socket.
// A tunnel only passes on the text of the kernel's error.
func isRefusal(fault string) bool {
	return strings.Contains(fault, "connection refused") && !strings.Contains(fault, "dial unix")
}

// Register adds the check's metrics. It must be called before Run.
func (s *ServiceCheck) Register(r prometheus.Registerer) {
	s.unreachable.count = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "hactl_services_unreachable", Help: "Services of webhooks and aggregated APIs that have ready pods, but do not answer this master.",
	})
	s.down.count = prometheus.NewGauge(prometheus.GaugeOpts{Name: "hactl_apiservices_down", Help: "Aggregated APIs that are not available."})
	r.MustRegister(s.unreachable.count, s.down.count)
}

// Run checks until ctx ends.
func (s *ServiceCheck) Run(ctx context.Context) error {
	return supervise.Every(ctx, inject.Timer(servicesEvery), asAdmin(s.Layout, func(ctx context.Context, api *apiclient.Client) error {
		return s.check(ctx, api.At("https://"+s.Cluster.APIServerAddress(s.Self)), s.dial)
	}), func(why string) { s.Logger.Debug("Services are not checked", "err", why) })
}

type dialFunc func(ctx context.Context, address string) (net.Conn, error)

func (s *ServiceCheck) dial(ctx context.Context, address string) (net.Conn, error) {
	if s.Cluster.Tunnels() {
		return egress.Dial(ctx, s.Layout.EgressSocket(), address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// check is one round. If the API does not answer, it finds nothing: the status says that anyway.
func (s *ServiceCheck) check(ctx context.Context, api *apiclient.Client, dial dialFunc) error {
	ctx, cancel := context.WithTimeout(ctx, servicesEvery)
	defer cancel()
	called, down, err := extensions(ctx, api)
	if args := s.Cluster.APIServer.ExtraArgs; args[config.EgressFlag] != "" || cmp.Or(args["enable-aggregator-routing"], "false") != "false" {
		called = nil // the API server takes another way
	}
	var mu sync.Mutex
	var all sync.WaitGroup
	unreachable := map[string]string{}
	for _, service := range called[:min(len(called), maxProbed)] {
		all.Go(func() {
			address := service.address(ctx, api)
			if address == "" {
				return
			}
			if err := reach(ctx, dial, address); err != nil {
				mu.Lock()
				defer mu.Unlock()
				unreachable[service.String()] = err.Error()
			}
		})
	}
	all.Wait()
	s.dropStarting(unreachable)
	way := status.WayDirect
	if s.Cluster.Tunnels() {
		way = status.WayTunnel
	}
	s.Troubles.set(way, status.CodeServicesUnreachable, s.unreachable.confirm(unreachable))
	s.Troubles.set(status.TaskAPIServices, status.CodeAPIServiceDown, s.down.confirm(down))
	if s.Cluster.PodAccess() == config.PodsBalancer {
		err = errors.Join(err, s.checkPodAccess(ctx, api))
	}
	return err
}

// dropStarting removes the Services that have only begun to refuse connections.
func (s *ServiceCheck) dropStarting(unreachable map[string]string) {
	refusals := map[string]int{}
	for name, fault := range unreachable {
		if !isRefusal(fault) {
			continue
		}
		refusals[name] = s.refusals[name] + 1
		if refusals[name] < startRounds {
			delete(unreachable, name)
		}
	}
	s.refusals = refusals
}

// checkPodAccess reports the nodes that say that hactl-pods does not work.
func (s *ServiceCheck) checkPodAccess(ctx context.Context, api *apiclient.Client) error {
	nodes, err := joining.WithoutPodAccess(ctx, api)
	var found error
	if len(nodes) > 0 {
		found = trouble{errors.New(strings.Join(nodes, ", ")), status.NoticeFacts{Object: nodes[0]}}
	}
	s.Troubles.set(status.TaskPodAccess, status.CodePodAccess, found)
	return err
}

// reach returns an error if nothing answers at address. It completes a handshake, since servers log
// connections that end without one.
func reach(ctx context.Context, dial dialFunc, address string) error {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	raw, err := dial(ctx, address)
	if err != nil {
		return err
	}
	conn := tls.Client(raw, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // nothing is sent
	defer conn.Close()
	if conn.HandshakeContext(ctx) != nil && ctx.Err() != nil { // a refusal is an answer
		return errors.New("no answer to a TLS handshake")
	}
	return nil
}
