// Package standin answers a master's API server while the master's own etcd member does not run.
//
//	API server ──▶ own member                       while it serves
//	API server ──▶ stand-in ──▶ another member      otherwise
//
// An API server uses only its own master's member (design/decisions/0006), and its etcd client waits for a
// second after a refused connection. So it must never be refused. Which of the two gets a
// connection is decided by the kernel (package backstop). When the member serves again, the
// stand-in asks its clients to connect again, which loses none of their calls.
package standin

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/additions/backstop"
	"github.com/hactl/hactl/internal/etcdcluster/additions/relay"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// Config configures a StandIn. All fields but TLS and Logger are required.
type Config struct {
	Address string   // where the member listens for its API server: IP:PORT
	Others  []string // where the other members listen for clients: IP:PORT
	// Cluster returns the ID of the cluster to which this machine belongs. Another member may
	// already, or still, belong to one that was made of a backup.
	Cluster func() (uint64, error)
	// Serves reports whether the own member answers its API server.
	Serves func() bool
	TLS    *TLS // nil: neither side uses it
	Logger *slog.Logger
}

// TLS says how a StandIn proves who it is. To the other members it is the API server, so it accepts
// no other client.
type TLS struct {
	Server *tls.Config
	Client func() (conf *tls.Config, name string, err error) // name is the common name in the certificate
}

// StandIn answers an API server in its member's place.
type StandIn struct{ cfg Config }

// New returns a StandIn that does not listen yet.
func New(cfg Config) *StandIn { return &StandIn{cfg} }

const (
	memberCheck     = 50 * time.Millisecond // how often to check whether the member serves, while there are clients
	clusterCheck    = 20                    // how many of memberCheck are between two checks of the machine's cluster
	retryAfter      = 5 * time.Second       // after the address could not be used
	minPingInterval = 5 * time.Second       // between two pings of a client; etcd's own limit
)

// Run answers until ctx ends.
func (s *StandIn) Run(ctx context.Context) error {
	if len(s.cfg.Others) == 0 {
		<-ctx.Done()
		return nil
	}
	var said string
	for ctx.Err() == nil {
		err := s.serve(ctx)
		if err == nil {
			continue
		}
		if err.Error() != said {
			said = err.Error()
			s.cfg.Logger.Warn("while this master's etcd member does not run, its API server has to wait", "err", err)
		}
		sleep.For(ctx, retryAfter)
	}
	return nil
}

// serve answers whenever the member does not. It listens all the time, because a member that has
// just come back may be gone again immediately.
func (s *StandIn) serve(ctx context.Context) error {
	ln, err := backstop.ListenBehind(ctx, s.cfg.Address)
	if err != nil {
		return err
	}
	return s.answer(ctx, ln)
}

// answer answers the clients of ln until ctx ends, or ln fails.
func (s *StandIn) answer(ctx context.Context, ln net.Listener) error {
	listening, end := context.WithCancel(ctx)
	defer context.AfterFunc(ctx, func() { _ = ln.Close() })()
	var absences sync.WaitGroup
	var now *absence
	err := relay.Accept(ln, func(c net.Conn) {
		if now == nil || !now.take(c) {
			a := s.newAbsence()
			a.take(c)
			absences.Go(func() { a.last(listening) })
			now = a
		}
	})
	_ = ln.Close()
	end()
	absences.Wait()
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// absence is a time in which the member does not serve, and its clients come here.
type absence struct {
	cfg    *Config
	others *others
	server *relay.Server

	mu   sync.Mutex
	over bool
}

func (s *StandIn) newAbsence() *absence {
	a := &absence{cfg: &s.cfg, others: &others{cfg: &s.cfg}}
	creds := insecure.NewCredentials()
	if s.cfg.TLS != nil {
		conf := s.cfg.TLS.Server.Clone()
		relay.OnThisMachine(conf)
		creds = credentials.NewTLS(conf)
	}
	a.server = relay.NewServer(creds, func(more ...grpc.ServerOption) *grpc.Server {
		return grpc.NewServer(append(more,
			grpc.ForceServerCodecV2(relay.RawCodec{}),
			grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPingInterval}),
			grpc.UnknownServiceHandler(a.pass),
		)...)
	})
	return a
}

// take serves a client, unless the absence is over.
func (a *absence) take(c net.Conn) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.over {
		a.server.Take(c)
	}
	return !a.over
}

// last returns when the member serves again and has all of its clients back, or ctx has ended.
func (a *absence) last(ctx context.Context) {
	defer a.others.forget()
	if !a.cfg.Serves() {
		began := time.Now()
		a.cfg.Logger.Info("this master's etcd member does not run: another one serves its API server")
		if a.waitMember(ctx) {
			a.cfg.Logger.Info("this master's etcd member serves its API server again", "after", time.Since(began).Round(time.Millisecond))
		}
	}
	sleep.For(ctx, memberCheck) // clients that came before are still to be accepted
	a.mu.Lock()
	a.over = true
	a.mu.Unlock()
	a.server.ShutdownGradually(ctx)
}

// waitMember waits until the member serves again. It returns false if ctx ends before.
func (a *absence) waitMember(ctx context.Context) bool {
	for n := 1; ctx.Err() == nil && !a.cfg.Serves(); n++ {
		if n%clusterCheck == 0 {
			a.others.forgetOtherCluster()
		}
		sleep.For(ctx, memberCheck)
	}
	a.others.forgetOtherCluster()
	return ctx.Err() == nil
}

// pass passes a call on to another member.
func (a *absence) pass(_ any, ss grpc.ServerStream) error {
	ctx := ss.Context()
	method, _ := grpc.MethodFromServerStream(ss)
	to, err := a.others.find(ctx)
	if err != nil {
		return relay.ErrNotSent
	}
	defer to.calls.Done()
	if name := wire.ClientName(ctx); name != to.client {
		return status.Errorf(codes.PermissionDenied, "hactl: this port is only for the master's API server, CN=%s, and this client has CN=%s", to.client, name)
	}
	return relay.StreamRaw(relay.Context(ctx), ss, to.conn, method)
}
