package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/base/sleep"
)

// Server serves an API server, and can send it elsewhere without losing its calls.
//
// An API server has more than a hundred connections, and needs some tenths of a second to make all
// of them again. So they belong to several gRPC servers, which end one after the other.
type Server struct {
	groups []*group
	taken  atomic.Uint64 // clients
	pacer  pacer
}

const (
	groups = 8
	slots  = 8 // for handshakes
	// groupPause is between two groups in a gradual shutdown. So the API server always has most of
	// its connections, and the processors are not busy with handshakes alone.
	groupPause = 250 * time.Millisecond
	// slotWait is how long a client waits for a slot at most. Any program on this machine can keep
	// them all, which must not keep the API server away.
	slotWait = 500 * time.Millisecond
	// groupTime is how long the next group waits at most until the clients of the last one have left.
	groupTime = 50 * time.Millisecond
	// handshakeTime is how long clients may take at the end to finish their handshakes. gRPC would
	// wait for two minutes.
	handshakeTime = time.Second
	// goawayDelay is how long clients have to learn that they should open a new connection, before
	// their streams end. Otherwise they would open these again over the old one.
	goawayDelay = 20 * time.Millisecond
	// callTime is how long calls that are under way may take.
	callTime = 2 * time.Second
	// acceptRetry is the pause after an error that passes, such as too many open files.
	acceptRetry = 50 * time.Millisecond
)

// NewServer returns a server, which must be ended by Shutdown. newGRPC is called for each of its gRPC
// servers.
func NewServer(creds credentials.TransportCredentials, newGRPC func(...grpc.ServerOption) *grpc.Server) *Server {
	var s Server
	slots := make(chan struct{}, slots)
	for range groups {
		g := &group{conns: make(chan net.Conn), closed: make(chan struct{})}
		g.streams, g.endStreams = context.WithCancel(context.Background())
		g.handshakes, g.endHandshakes = context.WithCancel(context.Background())
		g.server = newGRPC(grpc.Creds(handshakes{creds, g, slots}), grpc.StreamInterceptor(s.pacer.stream),
			grpc.ChainStreamInterceptor(refuseRangeStream, g.endLongStreams))
		s.groups = append(s.groups, g)
		go func() { _ = g.server.Serve(g) }()
	}
	return &s
}

// OnThisMachine makes handshakes quick for clients on the same machine, which nobody can record to
// decrypt them with a quantum computer one day.
func OnThisMachine(conf *tls.Config) {
	conf.CurvePreferences = []tls.CurveID{tls.X25519, tls.CurveP256}
	if each := conf.GetConfigForClient; each != nil {
		conf.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			c, err := each(hello)
			if err == nil && c != nil {
				c.CurvePreferences = conf.CurvePreferences
			}
			return c, err
		}
	}
}

// Accept gives the clients of ln to take until ln is closed.
func Accept(ln net.Listener, take func(net.Conn)) error {
	for {
		c, err := ln.Accept()
		var passes interface{ Temporary() bool }
		if errors.As(err, &passes) && passes.Temporary() {
			time.Sleep(acceptRetry)
			continue
		}
		if err != nil {
			return err
		}
		take(c)
	}
}

// Take serves a client.
func (s *Server) Take(c net.Conn) {
	g := s.groups[s.taken.Add(1)%uint64(len(s.groups))]
	select {
	case g.conns <- c:
	case <-g.closed:
		_ = c.Close()
	}
}

// Shutdown ends the server. No client may be taken any more, and those that it has must find another
// server at the same address.
func (s *Server) Shutdown() { s.shutdown(func() {}) }

// ShutdownGradually is like Shutdown, but takes its time until ctx ends.
func (s *Server) ShutdownGradually(ctx context.Context) {
	s.shutdown(func() {
		sleep.For(ctx, groupPause)
	})
}

// shutdown ends one group after the other, and calls pause after each.
func (s *Server) shutdown(pause func()) {
	var leaving sync.WaitGroup
	for _, g := range s.groups {
		left := make(chan struct{})
		leaving.Go(func() {
			defer close(left)
			g.shutdown()
		})
		select {
		case <-left:
		case <-time.After(groupTime):
		}
		pause()
	}
	leaving.Wait()
}

// group is one of a Server's gRPC servers, and the listener from which it gets its share of the
// connections.
type group struct {
	server *grpc.Server
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once

	handshaking   atomic.Int32    // handshakes that are under way
	handshakes    context.Context //nolint:containedctx // ends them
	endHandshakes context.CancelFunc
	streams       context.Context //nolint:containedctx // ends the streams
	endStreams    context.CancelFunc
}

func (g *group) Accept() (net.Conn, error) {
	select {
	case c := <-g.conns:
		return c, nil
	case <-g.closed:
		return nil, net.ErrClosed
	}
}

func (g *group) Close() error {
	g.once.Do(func() { close(g.closed) })
	return nil
}

func (g *group) Addr() net.Addr { return &net.TCPAddr{} }

func (g *group) shutdown() {
	defer g.endStreams()
	// While a handshake is under way, gRPC does not tell the other clients to leave.
	for began := time.Now(); g.handshaking.Load() > 0 && time.Since(began) < handshakeTime; {
		time.Sleep(goawayDelay / 10)
	}
	g.endHandshakes()
	done := make(chan struct{})
	go func() {
		defer close(done)
		g.server.GracefulStop()
	}()
	defer time.AfterFunc(goawayDelay, g.endStreams).Stop()
	select {
	case <-done:
	case <-time.After(callTime):
		go g.server.Stop() // it, too, may wait for calls that do not end
	}
}

// refuseRangeStream makes an API server (from 1.37 on) read its lists page by page, as it does with etcd 3.6.
// etcd's client repeats such a read after a change of leader or a lost member, but never a stream: its
// error would reach the API server's own client.
func refuseRangeStream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if info.FullMethod == etcdserverpb.KV_RangeStream_FullMethodName {
		return status.Error(codes.Unimplemented, "hactl: RangeStream is off at the API server's port, because clients do not repeat it")
	}
	return handler(srv, ss)
}

// endLongStreams ends streams that do not end by themselves: watches, and leases that are kept alive.
func (g *group) endLongStreams(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	switch info.FullMethod {
	case etcdserverpb.Watch_Watch_FullMethodName, etcdserverpb.Lease_LeaseKeepAlive_FullMethodName:
		return EndWith(g.streams)(srv, ss, info, handler)
	default:
		return handler(srv, ss)
	}
}

// handshakes counts a group's handshakes, and can end them. Only few go on at the same time:
// otherwise a hundred of them would share the processor with the loop that accepts the others, and
// all would end late.
type handshakes struct {
	credentials.TransportCredentials
	of    *group
	slots chan struct{}
}

func (h handshakes) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	defer context.AfterFunc(h.of.handshakes, func() { _ = c.Close() })()
	begun := &begunConn{Conn: c}
	if _, err := c.Read(begun.first[:]); err != nil { // a silent client needs no slot
		return nil, nil, err
	}
	h.of.handshaking.Add(1)
	defer h.of.handshaking.Add(-1)
	select {
	case h.slots <- struct{}{}:
		defer func() { <-h.slots }()
	case <-time.After(slotWait):
	}
	return h.TransportCredentials.ServerHandshake(begun)
}

// begunConn is a connection whose first byte was read already.
type begunConn struct {
	net.Conn
	first [1]byte
	taken bool
}

func (c *begunConn) Read(p []byte) (int, error) {
	if c.taken || len(p) == 0 {
		return c.Conn.Read(p)
	}
	c.taken = true
	return copy(p, c.first[:]), nil
}
