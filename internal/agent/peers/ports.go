package peers

import (
	"context"
	"crypto/tls"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/watchdog"
)

// ports knows which ports of the other masters cannot be reached from here. Open connections
// survive a new firewall rule, so nobody else notices until they end.
type ports struct {
	mu     sync.Mutex
	closed []status.Blocked
}

// The pause between two checks of all ports if they were open, and the pause if one was closed,
// which may have been because its machine was off.
const (
	portsEvery  = time.Minute
	portsRetry  = 3 * time.Second
	portTimeout = 2 * time.Second
)

// port is a port of another master, and the TLS configuration that its program expects, so that
// it logs no errors.
type port struct {
	master, address string
	tls             *tls.Config
}

// checkPorts checks all ports repeatedly. It reports a port that was closed in two checks in a
// row.
func (a *Agent) checkPorts(ctx context.Context) error {
	var before []status.Blocked
	for {
		now := tryAll(ctx, a.portsOfOthers())
		a.ports.set(closedTwice(before, now))
		before = now
		wait := portsEvery
		if len(now) > 0 {
			wait = portsRetry
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(wait):
		}
	}
}

// portsOfOthers returns the ports through which masters reach each other. Gossip checks its own.
func (a *Agent) portsOfOthers() []port {
	c, l := a.cfg.Cluster, a.cfg.Layout
	etcd := filepath.Join(l.PKI(), "etcd")
	member, err := pki.ClientTLS(pki.Files{Cert: filepath.Join(etcd, "peer.crt"), Key: filepath.Join(etcd, "peer.key"), CA: filepath.Join(etcd, "ca.crt")})
	if err != nil {
		a.cfg.Logger.Debug("cannot check the ports of the other masters", "err", err)
		return nil
	}
	var all []port
	for _, m := range c.Masters {
		if m.Name == a.self.Name {
			continue
		}
		agent, err := api.ClientTLS(l, m.Name)
		if err != nil {
			a.cfg.Logger.Debug("cannot check the port of an agent", "master", m.Name, "err", err)
			continue
		}
		all = append(all,
			port{m.Name, strings.TrimPrefix(m.EtcdClientURL(), "https://"), member},
			port{m.Name, strings.TrimPrefix(m.EtcdPeerURL(), "https://"), member},
			port{m.Name, c.APIServerAddress(m), a.probes.tls},
			port{m.Name, c.BalancerAddress(m), a.probes.tls},
			port{m.Name, c.AgentAddress(m), agent},
		)
	}
	return all
}

// tryAll connects to all ports at once, and returns those that cannot be reached.
func tryAll(ctx context.Context, all []port) []status.Blocked {
	why := make([]string, len(all))
	var wg sync.WaitGroup
	for i, w := range all {
		wg.Go(func() {
			asked, cancel := context.WithTimeout(ctx, portTimeout)
			defer cancel()
			why[i] = preflight.Blocked(watchdog.Handshake(w.tls, w.address)(asked))
		})
	}
	wg.Wait()
	var closed []status.Blocked
	for i, w := range all {
		if why[i] != "" && ctx.Err() == nil {
			closed = append(closed, status.Blocked{Master: w.master, Address: w.address, Why: why[i]})
		}
	}
	return closed
}

// closedTwice returns those of now that were also closed before.
func closedTwice(before, now []status.Blocked) []status.Blocked {
	return slices.DeleteFunc(slices.Clone(now), func(b status.Blocked) bool {
		return !slices.ContainsFunc(before, func(o status.Blocked) bool { return o.Address == b.Address })
	})
}

func (w *ports) set(closed []status.Blocked) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = closed
}

func (w *ports) blocked() []status.Blocked {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.closed)
}
