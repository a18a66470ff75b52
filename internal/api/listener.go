package api

import (
	"net"
	"net/netip"
	"sync"
)

// Limits for open connections. Each one needs memory before it has shown its certificate, and the
// agent's memory is limited.
const (
	maxConns        = 256 // all together
	maxUnknownConns = 64  // from addresses that are neither a master's nor loopback
)

// limitedListener counts a listener's connections, and closes surplus ones immediately. Room is reserved
// for the masters, so that they can reach each other whatever other clients do.
type limitedListener struct {
	net.Listener
	masters map[netip.Addr]bool

	mu             sync.Mutex
	all, strangers int
}

func limitConns(ln net.Listener, masters []netip.Addr) *limitedListener {
	l := &limitedListener{Listener: ln, masters: map[netip.Addr]bool{}}
	for _, m := range masters {
		l.masters[m.Unmap()] = true
	}
	return l
}

// Accept returns the next connection that is within the limits.
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if c, ok := l.admit(conn); ok {
			return c, nil
		}
		_ = conn.Close()
	}
}

func (l *limitedListener) admit(conn net.Conn) (*countedConn, bool) {
	from, err := netip.ParseAddrPort(conn.RemoteAddr().String())
	known := from.Addr().IsLoopback() || l.masters[from.Addr().Unmap()]
	c := &countedConn{Conn: conn, listener: l, stranger: err != nil || !known}
	l.mu.Lock()
	defer l.mu.Unlock()
	tooManyStrangers := c.stranger && l.strangers >= maxUnknownConns
	if l.all >= maxConns || tooManyStrangers {
		return nil, false
	}
	l.count(c, 1)
	return c, true
}

// count counts a connection in or out. The caller holds the lock.
func (l *limitedListener) count(c *countedConn, n int) {
	l.all += n
	if c.stranger {
		l.strangers += n
	}
}

// countedConn is an accepted connection.
type countedConn struct {
	net.Conn
	listener *limitedListener
	stranger bool
	reader   bool // its certificate is not from the masters' CA; known after the handshake
	once     sync.Once
}

// Close closes the connection and makes room for another one.
func (c *countedConn) Close() error {
	c.once.Do(func() {
		c.listener.mu.Lock()
		defer c.listener.mu.Unlock()
		c.listener.count(c, -1)
	})
	return c.Conn.Close()
}
