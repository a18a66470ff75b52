package standin

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/additions/backstop"
	"github.com/hactl/hactl/internal/etcdcluster/additions/relay"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// A master's API server has its own way to the member (Config.LocalAddress), which is open only
// while the member can answer everything. At all other times its connections reach the master's
// agent, which passes its calls on to another member (StandIn).

const (
	// localRetry is the pause before the local address is tried again.
	localRetry = time.Second
	// voterCheck is how often to check whether a learner has become a voter.
	voterCheck = 100 * time.Millisecond
)

// ServeOwn answers this master's API server until ctx ends, and then sends it elsewhere.
func ServeOwn(ctx context.Context, cfg etcdconf.Config, e *embed.Etcd) {
	if cfg.LocalAddress == "" || !waitVoter(ctx, e.Server) {
		return
	}
	var said string
	for ctx.Err() == nil {
		err := serveLocalOnce(ctx, cfg, e)
		if err != nil && err.Error() != said {
			said = err.Error()
			cfg.Logger.Warn("the API server cannot reach its own etcd member", "member", cfg.Name, "err", err)
		}
		sleep.For(ctx, localRetry)
	}
}

// waitVoter waits until the member is a voter, because a learner answers few calls. It returns
// false if ctx ends before.
func waitVoter(ctx context.Context, s *etcdserver.EtcdServer) bool {
	for s.IsLearner() {
		if !sleep.For(ctx, voterCheck) {
			return false
		}
	}
	return true
}

func serveLocalOnce(ctx context.Context, cfg etcdconf.Config, e *embed.Etcd) error {
	server, err := localServer(e)
	if err != nil {
		return err
	}
	defer server.Shutdown()
	ln, err := backstop.Listen(cfg.LocalAddress)
	if err != nil {
		return err
	}
	defer ln.Close()
	unmark, err := etcddata.LockPart(cfg.StateDir, etcddata.ServingPart)
	if err != nil {
		return err
	}
	defer unmark()
	ended := make(chan error, 1)
	go func() { ended <- relay.Accept(ln, server.Take) }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return nil
	}
}

// localServer is like the server that etcd makes for its client port.
func localServer(e *embed.Etcd) (*relay.Server, error) {
	cfg := e.Config()
	creds := insecure.NewCredentials()
	if !cfg.ClientTLSInfo.Empty() {
		conf, err := cfg.ClientTLSInfo.ServerConfig()
		if err != nil {
			return nil, err
		}
		relay.OnThisMachine(conf)
		creds = credentials.NewTLS(conf)
	}
	return relay.NewServer(creds, func(more ...grpc.ServerOption) *grpc.Server {
		return v3rpc.Server(e.Server, nil, nil, slices.Concat([]grpc.ServerOption{
			grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: cfg.GRPCKeepAliveMinTime}),
			grpc.KeepaliveParams(keepalive.ServerParameters{Time: cfg.GRPCKeepAliveInterval, Timeout: cfg.GRPCKeepAliveTimeout}),
		}, more, cfg.GRPCAdditionalServerOptions)...)
	}), nil
}
