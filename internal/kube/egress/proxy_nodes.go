package egress

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

func (p *Proxy) handshake(ctx context.Context, conn *tls.Conn) error {
	defer p.handshakes.enter(conn.NetConn())()
	ctx, cancel := context.WithTimeout(ctx, p.cfg.timing.dial)
	defer cancel()
	return conn.HandshakeContext(ctx)
}

// serveTLS serves a node or another master.
func (p *Proxy) serveTLS(ctx context.Context, raw net.Conn) {
	conn := tls.Server(raw, p.tls)
	if err := p.handshake(ctx, conn); err != nil {
		p.metrics.refused.Inc()
		p.cfg.Logger.Debug("a connection is refused", "address", raw.RemoteAddr().String(), "err", err)
		return
	}
	w := newWire(conn)
	defer w.Close()
	if state := conn.ConnectionState(); state.NegotiatedProtocol == peerProtocol {
		p.serveConnect(ctx, w)
	} else if node, ok := nodeOf(state.PeerCertificates[0].Subject); ok {
		p.serveNode(ctx, w, node)
	}
}

// serveNode keeps a node's tunnel in the pool while it lasts, or turns the node away.
func (p *Proxy) serveNode(ctx context.Context, w *wire, node string) {
	member := func() error { return checkMember(p.cfg.Nodes, node) }
	if err := member(); err != nil {
		p.metrics.refused.Inc()
		p.cfg.Logger.Debug("a tunnel is refused", "node", node, "err", err)
		_ = writeVerdict(w, minWait) // a new node may be about to register
		return
	}
	s := &slot{node: node, local: hostOf(w.RemoteAddr()) == hostOf(w.LocalAddr()), link: newLink(w)}
	if wait := p.admit(s); wait > 0 {
		_ = writeVerdict(w, wait) // without it the node asks again sooner
		return
	}
	defer p.metrics.closed.Inc()
	defer p.remove(s)
	err := s.link.start(ctx, p.cfg.timing)
	if err == nil {
		p.cfg.Logger.Info("a tunnel is open", "node", node)
		err = w.hold(ctx, p.cfg.timing.recheck, p.cas, member)
	}
	if ctx.Err() == nil {
		p.cfg.Logger.Info("a tunnel is closed", "node", node, "err", err)
	}
}

func (p *Proxy) admit(s *slot) (wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait, gone := p.pool.admit(s, time.Now())
	if gone != nil {
		_ = gone.link.wire.Close()
	}
	if wait == 0 {
		p.added.Notify()
	}
	return wait
}

func (p *Proxy) remove(s *slot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pool.remove(s)
	p.expected = time.Now().Add(p.cfg.timing.grace)
}

// errNoTunnel is returned by a dial while no node is connected.
var errNoTunnel = errors.New("no node has a tunnel to this master")

// take returns the tunnel for an attempt. It only waits for one while nodes are expected back, so that
// an optional webhook does not delay every request in a cluster without nodes.
func (p *Proxy) take(ctx context.Context, tried map[*slot]int) (*slot, error) {
	for {
		p.mu.Lock()
		s, added, left := p.pool.pick(tried, time.Now()), p.added.Next(), time.Until(p.expected)
		if s != nil {
			s.streams++
		}
		p.mu.Unlock()
		switch {
		case s != nil:
			return s, nil
		case left <= 0:
			return nil, errNoTunnel
		}
		select {
		case <-added:
		case <-time.After(left):
		case <-ctx.Done():
			return nil, errNoTunnel
		}
	}
}

// open has the next node connect to target; the slot is nil if there is no node. A tunnel that turns
// out to be closed does not use up the attempt, or a dial could fail just before a replacement arrives.
func (p *Proxy) open(ctx context.Context, tried map[*slot]int, target string) (*slot, io.ReadWriteCloser, error) {
	for {
		s, err := p.take(ctx, tried)
		if err != nil {
			return nil, nil, err
		}
		conn, err := s.link.open(ctx, target, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			s.streams--
		})
		if err == nil || !s.link.closed() {
			return s, conn, err
		}
		p.remove(s)
	}
}

// way returns a dial's attempts to connect to target. In a new connection each calls prove, unless that
// is nil.
type way func(target string, prove proof) attempt

// throughNodes is the way whose attempts each go through the next node.
func (p *Proxy) throughNodes(target string, prove proof) attempt {
	tried := map[*slot]int{}
	return func(ctx context.Context) (io.ReadWriteCloser, error) {
		s, conn, err := p.open(ctx, tried, target)
		if s == nil {
			return nil, err
		}
		if err == nil && prove != nil {
			conn, err = prove(ctx, conn)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if err != nil {
			s.failed = time.Now()
			return nil, fmt.Errorf("node %s: %w", s.node, err)
		}
		p.pool.won(s)
		return conn, nil
	}
}
