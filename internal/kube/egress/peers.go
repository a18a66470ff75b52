package egress

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"sync/atomic"
)

// A master without tunnels borrows those of the others: nodes may not know of it yet, or be cut off from
// it. It sends its CONNECT request on to another proxy, which never sends it further.

// throughMasters is the way whose attempts go to each other master once while this one has no tunnel, and
// else to nodes. The first always goes to nodes, which may be about to return.
func (p *Proxy) throughMasters(target string, prove proof) attempt {
	own := p.throughNodes(target, prove)
	var begun atomic.Int32
	return func(ctx context.Context) (io.ReadWriteCloser, error) {
		n := int(begun.Add(1)) - 2
		if n < 0 || p.Tunnels() > 0 {
			return own(ctx)
		}
		others := p.cfg.Others()
		if n >= len(others) {
			return own(ctx)
		}
		conn, err := p.borrow(ctx, others[n], target)
		if err == nil && prove != nil {
			conn, err = prove(ctx, conn)
		}
		if err != nil {
			return nil, fmt.Errorf("%w; master %s: %w", errNoTunnel, others[n], err)
		}
		return conn, nil
	}
}

func (p *Proxy) borrow(ctx context.Context, master, target string) (io.ReadWriteCloser, error) {
	cfg, err := clientTLS(p.files(), peerProtocol)
	if err != nil {
		return nil, err
	}
	soon, cancel := context.WithTimeout(ctx, p.cfg.timing.pong)
	defer cancel()
	raw, err := dialWatched(soon, master)
	if err != nil {
		return nil, err
	}
	return connect(ctx, newWire(tls.Client(raw, cfg)), target)
}
