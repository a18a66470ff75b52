package etcdtest

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// spec is everything that a member needs to start. A member process gets it as JSON.
type spec struct {
	Name           string
	Dir            string
	Address        string
	InitialCluster string
	Token          string
	New            bool // false: joins an existing cluster
	Heartbeat      time.Duration
	Election       time.Duration
	Quota          int64
	Fsync          bool
	Lagging        bool
	TLS            Files // empty: no TLS
	LogFile        string
}

func (s spec) scheme() string {
	if s.TLS.CA == "" {
		return "http"
	}
	return "https"
}

func (s spec) clientURL() url.URL {
	return url.URL{Scheme: s.scheme(), Host: s.Address + ":2379"}
}

func (s spec) peerURL() url.URL {
	return url.URL{Scheme: s.scheme(), Host: s.Address + ":2380"}
}

func (s spec) metricsURL() url.URL {
	return url.URL{Scheme: "http", Host: s.Address + ":2381"}
}

func (s spec) embedConfig(streams context.Context) (*embed.Config, error) {
	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir = s.Name, s.Dir
	cfg.ListenClientUrls = []url.URL{s.clientURL()}
	cfg.AdvertiseClientUrls = cfg.ListenClientUrls
	cfg.ListenPeerUrls = []url.URL{s.peerURL()}
	cfg.AdvertisePeerUrls = cfg.ListenPeerUrls
	cfg.ListenMetricsUrls = []url.URL{s.metricsURL()}
	cfg.InitialCluster = s.InitialCluster
	cfg.InitialClusterToken = s.Token
	cfg.ClusterState = embed.ClusterStateFlagExisting
	if s.New {
		cfg.ClusterState = embed.ClusterStateFlagNew
	}
	cfg.TickMs, cfg.ElectionMs = uint(s.Heartbeat.Milliseconds()), uint(s.Election.Milliseconds())
	cfg.QuotaBackendBytes = s.Quota
	cfg.UnsafeNoFsync = !s.Fsync
	cfg.EnableGRPCGateway = false
	if s.Lagging {
		cfg.CompactionBatchLimit, cfg.CompactionSleepInterval = 5, 50*time.Millisecond
	}
	if s.TLS.CA != "" {
		info := transport.TLSInfo{
			CertFile: s.TLS.Cert, KeyFile: s.TLS.Key, TrustedCAFile: s.TLS.CA, ClientCertAuth: true,
		}
		cfg.ClientTLSInfo, cfg.PeerTLSInfo = info, info
	}
	// Open streams would delay Close for seconds.
	cfg.GRPCAdditionalServerOptions = []grpc.ServerOption{
		grpc.ChainStreamInterceptor(func(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			ctx, cancel := context.WithCancel(ss.Context())
			defer cancel()
			defer context.AfterFunc(streams, cancel)()
			err := handler(srv, &stream{ServerStream: ss, ctx: ctx})
			if streams.Err() != nil {
				return rpctypes.ErrGRPCStopped // otherwise the client would believe that it had cancelled the watch itself
			}
			return err
		}),
	}
	lg := zap.NewNop()
	if s.LogFile != "" {
		zc := zap.NewProductionConfig()
		zc.DisableStacktrace = true
		zc.OutputPaths, zc.ErrorOutputPaths = []string{s.LogFile}, []string{s.LogFile}
		var err error
		if lg, err = zc.Build(); err != nil {
			return nil, err
		}
	}
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(lg)
	return cfg, nil
}

type stream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s *stream) Context() context.Context { return s.ctx }

// embedded is a member in this process.
type embedded struct {
	spec spec

	mu         sync.Mutex
	e          *embed.Etcd
	endStreams context.CancelFunc
}

func (m *embedded) start() error {
	ctx, cancel := context.WithCancel(context.Background())
	cfg, err := m.spec.embedConfig(ctx)
	if err != nil {
		cancel()
		return err
	}
	e, err := embed.StartEtcd(cfg)
	if err != nil {
		cancel()
		return fmt.Errorf("start member %s: %w", m.spec.Name, err)
	}
	if len(e.Server.Cluster().Members()) == 1 {
		Elect(e.Server)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.e, m.endStreams = e, cancel
	return nil
}

// WithServer calls use if the member runs in this process, and keeps it from being stopped meanwhile.
func (m *Member) WithServer(use func(*etcdserver.EtcdServer)) {
	run, ok := m.run.(*embedded)
	if !ok {
		return
	}
	run.mu.Lock()
	defer run.mu.Unlock()
	if run.e != nil {
		use(run.e.Server)
	}
}

func (m *embedded) running() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.e != nil
}

func (m *embedded) stop() error { return m.end(false) }

// kill does not hand the leadership over, so the other members notice only silence.
func (m *embedded) kill() error { return m.end(true) }

func (m *embedded) end(hard bool) error {
	m.mu.Lock()
	e, endStreams := m.e, m.endStreams
	m.e = nil
	m.mu.Unlock()
	if e == nil {
		return nil
	}
	select {
	case <-e.Server.ReadyNotify():
	default:
		hard = true // Close would wait for listeners, which wait for a quorum
	}
	if hard {
		e.Server.HardStop()
	}
	endStreams()
	e.Close()
	return nil
}

func (m *embedded) pause() error {
	return errors.New("a member in the test's own process cannot be paused: use StartProcesses")
}

func (m *embedded) resume() error { return m.pause() }
