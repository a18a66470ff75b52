package peers

import (
	"context"
	"crypto/tls"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/agent/part"
	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/inject"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/watchdog"
)

// Ports knows which ports of the other masters cannot be reached from here. Open connections
// survive a new firewall rule, so nobody else notices until they end.
type Ports struct {
	part.Env

	closed latest.Value[[]status.Blocked]
}

// The pause between two checks of all ports if they were open, and the pause if one was closed,
// which may have been because its machine was off.
const (
	portsEvery  = time.Minute
	portsRetry  = 3 * time.Second
	portTimeout = 2 * time.Second
)

// port is a port of another master, and the TLS configuration that its process expects, so that
// it logs no errors.
type port struct {
	master, address string
	tls             *tls.Config
}

// Run checks all ports repeatedly. It reports a port that was closed in two checks in a
// row.
func (p *Ports) Run(ctx context.Context) error {
	var before []status.Blocked
	for {
		now := tryAll(ctx, p.portsOfOthers())
		p.closed.Set(closedTwice(before, now))
		before = now
		wait := inject.Timer(portsEvery)
		if len(now) > 0 {
			wait = portsRetry
		}
		if !sleep.For(ctx, wait) {
			return nil
		}
	}
}

// portsOfOthers returns the ports through which masters reach each other. Gossip checks its own.
func (p *Ports) portsOfOthers() []port {
	c, l := p.Cluster, p.Layout
	member, err := pki.ClientTLS(pki.FilesIn(filepath.Join(l.PKI(), "etcd"), "peer"))
	if err != nil {
		p.Logger.Debug("cannot check the ports of the other masters", "err", err)
		return nil
	}
	var all []port
	for _, m := range c.OtherMasters(p.Self.Name) {
		agent, err := api.ClientTLS(l, m.Name)
		if err != nil {
			p.Logger.Debug("cannot check the port of an agent", "master", m.Name, "err", err)
			continue
		}
		all = append(all,
			port{m.Name, strings.TrimPrefix(m.EtcdClientURL(), "https://"), member},
			port{m.Name, strings.TrimPrefix(m.EtcdPeerURL(), "https://"), member},
			port{m.Name, c.APIServerAddress(m), p.Probes.TLS},
			port{m.Name, c.BalancerAddress(m), p.Probes.TLS},
			port{m.Name, c.AgentAddress(m), agent},
		)
	}
	return all
}

// tryAll connects to all ports in parallel, and returns those that cannot be reached.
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

// Blocked returns the ports that were closed in the last two checks.
func (p *Ports) Blocked() []status.Blocked {
	closed, _ := p.closed.Get()
	return slices.Clone(closed)
}
