package pods

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// balancedMax is how many of the balancer's connections pods may take; the kubelet needs it, too.
	// Further ones go directly to an API server.
	balancedMax = 4096
	// lastWords is how long an answer may take to arrive after its client's side has failed.
	lastWords = time.Second
)

// relay passes connections on to the balancer.
type relay struct {
	balancer netip.AddrPort
	bypass   atomic.Bool // the balancer is down
	open     atomic.Int32

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newRelay(balancer netip.AddrPort) *relay {
	r := &relay{balancer: balancer}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// close resets all connections.
func (r *relay) close() {
	r.cancel()
	r.running.Wait()
}

// listen returns a listener whose connections end with a reset, also when the process is killed.
func listen(at netip.AddrPort) (*net.TCPListener, error) {
	lc := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var set error
		err := c.Control(func(fd uintptr) {
			set = errors.Join(
				unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}),
				unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1), // a new IPv6 address is tentative for a moment
			)
		})
		return errors.Join(err, set)
	}}
	lc.SetMultipathTCP(false)
	ln, err := lc.Listen(context.Background(), "tcp", at.String())
	if err != nil {
		return nil, err
	}
	return ln.(*net.TCPListener), nil
}

// serve accepts connections in the background until close.
func (r *relay) serve(ln *net.TCPListener) {
	r.running.Go(func() {
		<-r.ctx.Done()
		_ = ln.Close()
	})
	r.running.Go(func() {
		for r.ctx.Err() == nil {
			if c, err := ln.AcceptTCP(); err == nil {
				r.running.Go(func() { r.pass(c) })
			} else {
				sleep.For(r.ctx, 50*time.Millisecond) // out of file descriptors
			}
		}
	})
}

// dial connects to the balancer, or else to the API server that the client believes it has reached.
func (r *relay) dial(addressed net.Addr, balanced bool) (net.Conn, error) {
	d := net.Dialer{Timeout: 5 * time.Second}
	if balanced {
		if c, err := d.DialContext(r.ctx, "tcp", r.balancer.String()); err == nil {
			return c, nil
		}
	}
	return d.DialContext(r.ctx, "tcp", addressed.String())
}

// pass copies in both directions. A client sees the end that the server's side had: an orderly one, or a reset.
func (r *relay) pass(client *net.TCPConn) {
	defer client.Close()
	defer r.open.Add(-1)
	c, err := r.dial(client.LocalAddr(), r.open.Add(1) <= balancedMax && !r.bypass.Load())
	if err != nil {
		return
	}
	server := c.(*net.TCPConn)
	abort := func() { _, _ = client.Close(), server.Close() }
	defer abort()
	defer context.AfterFunc(r.ctx, abort)()
	sent := make(chan error)
	go func() {
		err := forward(server, client)
		if err != nil {
			_ = server.SetReadDeadline(time.Now().Add(lastWords))
		}
		sent <- err
	}()
	if forward(client, server) != nil {
		abort()
	}
	<-sent //nolint:errcheck // all that the server sent has been passed on, or the client is reset
	_ = client.SetLinger(-1)
}

// forward copies until from ends, and passes the end on. It does not splice: that takes a pipe for each
// idle connection, from a budget that all of root's processes share.
func forward(to, from *net.TCPConn) error {
	if _, err := io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, 16<<10)); err != nil {
		return err
	}
	return to.CloseWrite()
}
