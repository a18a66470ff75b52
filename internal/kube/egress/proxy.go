package egress

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/pki"
)

// ProxyConfig is what a master's proxy needs.
type ProxyConfig struct {
	Ranges Ranges
	// Cert and Key are the files of the API server's serving certificate, CA that of the cluster's CAs.
	// All are read again when they change.
	Cert, Key, CA string
	// Nodes is the file that WriteNodes writes. It is read for each new tunnel, and again while one is open.
	Nodes string
	// Others returns where the other masters accept tunnels. It is only called while this one has none.
	Others   func() []string
	Registry prometheus.Registerer // nil: no metrics
	Logger   *slog.Logger

	timing timing
}

// Proxy is the master's end: the API server's HTTP CONNECT proxy, and the listener for tunnels.
type Proxy struct {
	cfg        ProxyConfig
	tls        *tls.Config
	cas        func() []*x509.Certificate
	metrics    *metrics
	handshakes handshakes

	mu       sync.Mutex
	pool     pool
	added    latest.Change // the pool has a new tunnel
	expected time.Time     // until when dials wait for one
}

// NewProxy returns an error if the files cannot be read.
func NewProxy(cfg ProxyConfig) (*Proxy, error) {
	cfg.timing = cfg.timing.orDefaults()
	p := &Proxy{cfg: cfg}
	var errs [3]error
	p.tls, errs[0] = serverTLS(p.files())
	p.cas, errs[1] = pki.Authorities(cfg.CA)
	p.metrics, errs[2] = newMetrics(cfg.Registry, p.Tunnels)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *Proxy) files() pki.Files { return pki.Files{Cert: p.cfg.Cert, Key: p.cfg.Key, CA: p.cfg.CA} }

// Tunnels returns how many nodes are connected.
func (p *Proxy) Tunnels() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.pool.slots)
}

// Run serves the API server's connections and the nodes' until ctx ends, and closes both listeners.
// Answers that are under way then get a moment to arrive.
func (p *Proxy) Run(ctx context.Context, apiServer *net.UnixListener, nodes net.Listener) {
	p.mu.Lock()
	p.expected = time.Now().Add(p.cfg.timing.grace)
	p.mu.Unlock()
	tunnels, closeTunnels := context.WithCancel(context.WithoutCancel(ctx))
	var all sync.WaitGroup
	all.Go(func() { p.accept(ctx, nodes, func(c net.Conn) { p.serveTLS(tunnels, c) }) })
	p.accept(ctx, apiServer, func(c net.Conn) { p.serveConnect(ctx, c) })
	closeTunnels()
	all.Wait()
}

// accept serves each connection in a goroutine of its own until ctx ends, and waits for them.
func (p *Proxy) accept(ctx context.Context, ln net.Listener, serve func(net.Conn)) {
	var all sync.WaitGroup
	defer all.Wait()
	context.AfterFunc(ctx, func() { _ = ln.Close() })
	for {
		conn, err := ln.Accept()
		switch {
		case err == nil:
			all.Go(func() {
				defer conn.Close()
				serve(conn)
			})
		case ctx.Err() != nil:
			return
		default: // out of memory or of file descriptors
			p.cfg.Logger.Warn("cannot accept a connection", "err", err)
			sleep.For(ctx, time.Second)
		}
	}
}
