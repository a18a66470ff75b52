package egress

import (
	"net"
	"slices"
	"sync"
)

// Limits of the connections whose handshake has not ended.
const (
	maxGuests        = 1024
	maxGuestsPerHost = 8
)

// lobby bounds the memory that strangers can fill. If there are too many connections it closes the
// oldest, since a node's handshake takes milliseconds.
type lobby struct {
	mu     sync.Mutex
	guests []*guest // oldest first
}

type guest struct {
	conn net.Conn
	host string
}

// enter counts conn until leave is called.
func (l *lobby) enter(conn net.Conn) (leave func()) {
	g := &guest{conn, hostOf(conn.RemoteAddr())}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.guests = append(l.guests, g)
	same := slices.DeleteFunc(slices.Clone(l.guests), func(o *guest) bool { return o.host != g.host })
	switch {
	case len(same) > maxGuestsPerHost:
		l.expel(same[0])
	case len(l.guests) > maxGuests:
		l.expel(l.guests[0])
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.forget(g)
	}
}

func (l *lobby) expel(g *guest) {
	_ = g.conn.Close()
	l.forget(g)
}

func (l *lobby) forget(g *guest) {
	l.guests = slices.DeleteFunc(l.guests, func(o *guest) bool { return o == g })
}

func hostOf(a net.Addr) string {
	host, _, _ := net.SplitHostPort(a.String()) // that of a TCP connection always has a port
	return host
}
