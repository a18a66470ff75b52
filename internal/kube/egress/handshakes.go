package egress

import (
	"net"
	"slices"
	"sync"
)

// Limits of the connections whose handshake has not ended.
const (
	maxHandshakes        = 1024
	maxHandshakesPerHost = 8
)

// handshakes bounds the memory that strangers can fill. If there are too many connections it closes the
// oldest, since a node's handshake takes milliseconds.
type handshakes struct {
	mu      sync.Mutex
	pending []*pendingConn // oldest first
}

type pendingConn struct {
	conn net.Conn
	host string
}

// enter counts conn until leave is called.
func (h *handshakes) enter(conn net.Conn) (leave func()) {
	c := &pendingConn{conn, hostOf(conn.RemoteAddr())}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pending = append(h.pending, c)
	same := slices.DeleteFunc(slices.Clone(h.pending), func(o *pendingConn) bool { return o.host != c.host })
	switch {
	case len(same) > maxHandshakesPerHost:
		h.evict(same[0])
	case len(h.pending) > maxHandshakes:
		h.evict(h.pending[0])
	}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.forget(c)
	}
}

func (h *handshakes) evict(c *pendingConn) {
	_ = c.conn.Close()
	h.forget(c)
}

func (h *handshakes) forget(c *pendingConn) {
	h.pending = slices.DeleteFunc(h.pending, func(o *pendingConn) bool { return o == c })
}

func hostOf(a net.Addr) string {
	host, _, _ := net.SplitHostPort(a.String()) // that of a TCP connection always has a port
	return host
}
