package api

import (
	"errors"
	"net"
	"net/netip"
	"testing"
)

// caller is a fake connection from an address.
type caller struct {
	net.Conn
	from   string
	closed bool
}

func (c *caller) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.from))
}
func (c *caller) Close() error { c.closed = true; return nil }

// queue is a listener that returns these callers.
type queue struct {
	net.Listener
	callers []*caller
}

func (q *queue) Accept() (net.Conn, error) {
	if len(q.callers) == 0 {
		return nil, errors.New("nobody else")
	}
	c := q.callers[0]
	q.callers = q.callers[1:]
	return c, nil
}

// Unknown clients cannot take connections that masters need, and their own limit applies only to
// open connections.
func TestUnauthenticatedConnectionsAreLimited(t *testing.T) {
	q := &queue{}
	l := limitConns(q, []netip.Addr{netip.MustParseAddr("10.0.0.1")})
	call := func(from string, n int) (in []net.Conn) {
		for range n {
			q.callers = append(q.callers, &caller{from: from})
		}
		for {
			c, err := l.Accept()
			if err != nil {
				return in
			}
			in = append(in, c)
		}
	}
	strangers := call("10.9.9.9:1000", 3*maxConns)
	if len(strangers) != maxUnknownConns {
		t.Errorf("%d connections of strangers are open, want %d", len(strangers), maxUnknownConns)
	}
	masters := call("10.0.0.1:1000", 2*maxConns)
	if len(masters) != maxConns-maxUnknownConns {
		t.Errorf("%d connections of a master are open, want %d", len(masters), maxConns-maxUnknownConns)
	}
	_, _ = strangers[0].Close(), strangers[0].Close()
	if n := len(call("10.9.9.9:1000", 5)); n != 1 {
		t.Errorf("one has left, and %d came in", n)
	}
}
