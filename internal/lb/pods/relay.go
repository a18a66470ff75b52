//go:build linux

package pods

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// balancedMax is how many of the balancer's connections pods may take; the kubelet needs it, too.
	// Further ones go directly to an API server.
	balancedMax = 4096
	// halfCloseTimeout is how long an answer may take to arrive after its client's side has failed.
	halfCloseTimeout = time.Second
)

// relay passes connections on to the balancer.
type relay struct {
	balancer netip.AddrPort
	bypass   atomic.Bool // the balancer is down
	open     atomic.Int32
	servers  sync.Map // a server's own address, by that with the usual port; both as text

	ctx, active   context.Context // at the end of ctx connections are reset; at that of active, suspended
	cancel, pause context.CancelFunc
	running       sync.WaitGroup

	mu        sync.Mutex
	suspended fdStore // nil before suspend
}

func newRelay(balancer netip.AddrPort) *relay {
	r := &relay{balancer: balancer}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.active, r.pause = context.WithCancel(r.ctx)
	return r
}

// close resets all connections.
func (r *relay) close() {
	r.cancel()
	r.running.Wait()
}

// suspend stops reading, and moves the sockets to p. A connection on which something that was read cannot be
// written within the limit is reset.
func (r *relay) suspend(p fdStore, limit time.Duration) {
	r.mu.Lock()
	r.suspended = p
	r.mu.Unlock()
	r.pause()
	defer time.AfterFunc(limit, r.cancel).Stop()
	r.running.Wait()
}

// keep adds all the sockets to the fdStore of suspend, or none.
func (r *relay) keep(kind string, sockets ...interface{ File() (*os.File, error) }) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.suspended == nil {
		return
	}
	some := fdStore{}
	for _, s := range sockets {
		f, err := s.File()
		if err != nil {
			some.close()
			return
		}
		some[kind] = append(some[kind], f)
	}
	r.suspended[kind] = append(r.suspended[kind], some[kind]...)
}

// resume serves the sockets that a predecessor has suspended, and returns where it listens.
func (r *relay) resume(p fdStore) (servers []netip.AddrPort) {
	for _, f := range p[kindListeners] {
		if ln, err := net.FileListener(f); err == nil {
			servers = append(servers, netip.MustParseAddrPort(ln.Addr().String()))
			r.serve(ln.(*net.TCPListener))
		}
	}
	for pair := range slices.Chunk(p[kindConnections], 2) {
		client, err := net.FileConn(pair[0])
		if err != nil {
			continue
		}
		server, err := net.FileConn(pair[len(pair)-1])
		if err != nil {
			_ = client.Close()
			continue
		}
		r.running.Go(func() { r.pass(client.(*net.TCPConn), server) })
	}
	return servers
}

// listen returns a listener whose connections end with a reset, also when the process is killed.
func listen(at netip.AddrPort) (*net.TCPListener, error) {
	lc := net.ListenConfig{Control: localnet.BeforeBind(func(fd int) error {
		return errors.Join(
			unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}),
			unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_FREEBIND, 1), // a new IPv6 address is tentative for a moment
		)
	})}
	lc.SetMultipathTCP(false)
	ln, err := lc.Listen(context.Background(), "tcp", at.String())
	if err != nil {
		return nil, err
	}
	return ln.(*net.TCPListener), nil
}

// serve accepts connections in the background until close or suspend.
func (r *relay) serve(ln *net.TCPListener) {
	r.running.Go(func() {
		<-r.active.Done()
		r.keep(kindListeners, ln)
		_ = ln.Close()
	})
	r.running.Go(func() {
		for r.active.Err() == nil {
			if c, err := ln.AcceptTCP(); err == nil {
				r.running.Go(func() { r.pass(c, nil) })
			} else {
				sleep.For(r.active, 50*time.Millisecond) // out of file descriptors
			}
		}
	})
}

// addressesFor returns the addresses at which pods may ask for the servers.
func (r *relay) addressesFor(servers []netip.AddrPort) (all []netip.AddrPort) {
	for _, at := range servers {
		r.servers.Store(atUsualPort(at).String(), at.String())
		all = append(all, at, atUsualPort(at))
	}
	return all
}

// dial connects to the balancer, or else to the API server that the client believes it has reached.
func (r *relay) dial(addressed net.Addr, balanced bool) (net.Conn, error) {
	d := net.Dialer{Timeout: 5 * time.Second}
	if balanced {
		if c, err := d.DialContext(r.ctx, "tcp", r.balancer.String()); err == nil {
			return c, nil
		}
	}
	server := addressed.String()
	if own, ok := r.servers.Load(server); ok { // the usual port may belong to another program there
		server = own.(string)
	}
	return d.DialContext(r.ctx, "tcp", server)
}

// pass copies in both directions; to is nil for a new client. A client sees the end that the server's side had: an
// orderly one, or a reset.
func (r *relay) pass(client *net.TCPConn, to net.Conn) {
	defer client.Close()
	defer r.open.Add(-1)
	if balanced := r.open.Add(1) <= balancedMax && !r.bypass.Load(); to == nil {
		var err error
		if to, err = r.dial(client.LocalAddr(), balanced); err != nil {
			return
		}
	}
	server := to.(*net.TCPConn)
	abort := func() { _, _ = client.Close(), server.Close() }
	defer abort()
	defer context.AfterFunc(r.ctx, abort)()
	defer context.AfterFunc(r.active, func() { _, _ = client.SetReadDeadline(time.Now()), server.SetReadDeadline(time.Now()) })()
	broken := func(err error) bool {
		stopped := r.active.Err() != nil && errors.Is(err, os.ErrDeadlineExceeded)
		return err != nil && !stopped
	}
	sent := make(chan error)
	go func() {
		err := forward(server, client)
		if broken(err) {
			_ = server.SetReadDeadline(time.Now().Add(halfCloseTimeout))
		}
		sent <- err
	}()
	down := forward(client, server)
	if broken(down) {
		abort()
	}
	switch up := <-sent; {
	case down == nil && up == nil, down == nil && broken(up): // all that the server sent has been passed on
		_ = client.SetLinger(-1)
	case !broken(up) && !broken(down):
		r.keep(kindConnections, client, server)
	}
}

// forward copies until from ends, and passes the end on. It does not splice: that takes a pipe for each
// idle connection, from a budget that all of root's processes share.
func forward(to, from *net.TCPConn) error {
	if _, err := io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, 16<<10)); err != nil {
		return err
	}
	return to.CloseWrite()
}
