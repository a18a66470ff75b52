package probe

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http/httptrace"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/localnet"
)

// Path is what TCP says of the network to a backend. Kernels acknowledge packets however busy or
// frozen a server is, so this tells a fault of the network from a slow server. The zero value is
// ready to use.
type Path struct {
	asked atomic.Pointer[time.Time] // when the first connect began since the machine last responded
}

// Unreachable returns for how long the backend's machine has neither accepted nor refused a
// connection that it was asked for.
func (p *Path) Unreachable(now time.Time) time.Duration {
	if asked := p.asked.Load(); asked != nil {
		return now.Sub(*asked)
	}
	return 0
}

func (p *Path) responded() { p.asked.Store(nil) }

func (p *Path) dial(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error) {
	if network == "tcp" {
		p.asked.CompareAndSwap(nil, new(time.Now()))
	}
	c, err := d.DialContext(ctx, network, address)
	if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
		p.responded()
	}
	return c, err
}

// watchLoss returns a context for one HTTP request, and a function that reports after the response
// whether packets were lost.
func watchLoss(ctx context.Context) (context.Context, func() bool) {
	var (
		got    httptrace.GotConnInfo
		before uint32
	)
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		got, before = info, 0
		if info.Reused {
			before = tcpInfo(info.Conn).Total_retrans
		}
	}}
	return httptrace.WithClientTrace(ctx, trace), func() bool {
		info := tcpInfo(got.Conn)
		if !got.Reused {
			// A handshake has several segments in flight. Then TCP repeats the last one sooner than a busy
			// server's kernel acknowledges it, and that kernel reports the duplicate.
			before = info.Dsack_dups
		}
		return info.Total_retrans > before
	}
}

// tcpInfo returns the kernel's counters of a TLS connection, or zeros if it has none.
func tcpInfo(c net.Conn) (info linux.TCPInfo) {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	if w, ok := c.(watchedConn); ok {
		c = w.Conn
	}
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return info
	}
	_ = localnet.Control(tcp, func(fd int) error { // fails if the connection has ended
		got, err := linux.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, linux.TCP_INFO)
		if err == nil {
			info = *got
		}
		return err
	})
	return info
}
