package etcdcluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/pkg/v3/featuregate"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/features"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/etcdcluster/additions/relay"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// These settings are the same for every member.
const (
	// compactCheckEvery is how often the leader compares the members' hashes of compactions, which
	// Kubernetes requests every five minutes.
	compactCheckEvery = time.Minute
	// compactRetention matters only while no API server runs, because they drop all history
	// that is older than five minutes. Otherwise the history would grow for ever.
	compactRetention = "8h"
	// While etcd compacts its history, nothing can be written, and reads wait for that. It does this batch
	// by batch. etcd's own 1,000 revisions can keep clients waiting for more than a second if the objects
	// are large. But each batch costs a commit and a pause, and a full database accepts no writes until it
	// is compacted. So the pause is short. BenchmarkCompaction compares the two.
	compactionBatch = 250
	compactionPause = time.Millisecond

	snapshotCount   = 10_000      // entries between two Raft snapshots; etcd's own
	snapshotCatchUp = 5_000       // entries kept for a slow follower; etcd's own
	serverPingEvery = time.Minute // finds clients that have disappeared, whose watches use memory
	serverPingWait  = 20 * time.Second
	// progressEvery is how often a quiet watch is told the current revision. If the client must
	// watch again, here or at another member, it can continue from there, and not from an older
	// revision that was compacted meanwhile.
	progressEvery = 5 * time.Second
)

// embedConfig returns the configuration for etcd's package embed. When streams ends, so does
// every stream to a client.
func embedConfig(streams context.Context, c etcdconf.Config, plan startPlan, lg *zap.Logger) (*embed.Config, error) {
	e := embed.NewConfig()
	e.Name, e.Dir = c.Name, c.DataDir
	for _, u := range []struct {
		text              string
		listen, advertise *[]url.URL
	}{
		{c.ClientURL, &e.ListenClientUrls, &e.AdvertiseClientUrls},
		{c.PeerURL, &e.ListenPeerUrls, &e.AdvertisePeerUrls},
		{c.MetricsURL, &e.ListenMetricsUrls, nil},
	} {
		if u.text == "" {
			continue
		}
		parsed, err := wire.ParseURL(u.text)
		if err != nil {
			return nil, err
		}
		*u.listen = []url.URL{*parsed}
		if u.advertise != nil {
			*u.advertise = []url.URL{*parsed}
		}
	}
	// HTTP has its own listener, so that the client port speaks only gRPC. On a shared port
	// gRPC would run inside Go's HTTP/2 server, in which watches starve under load
	// (etcd-io/etcd#15402). The HTTP listener has no authentication, and nobody needs it, so it
	// is a socket in a directory that only this user can enter.
	private := filepath.Join(c.StateDir, etcddata.PrivateDir)
	if err := os.Mkdir(private, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("create a directory for the HTTP socket: %w", err)
	}
	e.ListenClientHttpUrls = []url.URL{{Scheme: "unix", Path: filepath.Join(private, "s")}}
	e.EnableGRPCGateway = false

	e.ClientTLSInfo = c.ServerTLS.Info()
	e.PeerTLSInfo = c.PeerTLS.Info()
	peerHost := e.ListenPeerUrls[0].Hostname()
	ipv6 := strings.Contains(peerHost, ":")
	if c.PeerTLS.Cert != "" {
		e.PeerTLSInfo.AllowedHostnames = []string{etcdconf.PeerCertName}
		// etcd cannot connect from a given IPv6 address, so the system chooses one, which may
		// not be in the certificate. The certificate's name is still checked.
		e.PeerTLSInfo.SkipClientSANVerify = ipv6
	}
	e.TlsMinVersion = "TLS1.3"

	e.ClusterState, e.InitialCluster, e.InitialClusterToken = plan.state, plan.initialCluster, plan.token
	e.TickMs, e.ElectionMs = uint(c.Heartbeat.Milliseconds()), uint(c.Election.Milliseconds())
	e.PreVote, e.StrictReconfigCheck, e.InitialElectionTickAdvance = true, true, true
	e.MaxLearners = 1
	e.QuotaBackendBytes = c.Quota
	e.MaxRequestBytes = etcdconf.MaxRequestBytes
	e.SnapshotCount, e.SnapshotCatchUpEntries = snapshotCount, snapshotCatchUp
	e.CompactionBatchLimit, e.CompactionSleepInterval = compactionBatch, compactionPause
	e.AutoCompactionMode, e.AutoCompactionRetention = embed.CompactorModePeriodic, compactRetention
	e.CorruptCheckTime, e.CompactHashCheckTime = 0, compactCheckEvery // see audit.go
	e.BackendBatchInterval = commitRenewalsEvery
	e.UnsafeNoFsync = c.NoFsync
	e.WatchProgressNotifyInterval = progressEvery
	e.GRPCKeepAliveInterval, e.GRPCKeepAliveTimeout = serverPingEvery, serverPingWait
	// A restart must not wait until old connections have ended, and two processes must never
	// share a port.
	e.SocketOpts = transport.SocketOpts{ReuseAddress: true, ReusePort: false}

	gates := featuregate.New("hactl", lg)
	if err := gates.Add(features.DefaultEtcdServerFeatureGates); err != nil {
		return nil, err
	}
	if err := gates.SetFromMap(map[string]bool{
		string(features.InitialCorruptCheck): false, // see audit.go
		string(features.CompactHashCheck):    true,
		// Peers check the source address of a connection, so a machine with several addresses
		// must use the one in its certificate.
		string(features.SetMemberLocalAddr): !ipv6 && etcdconf.OwnAddress(peerHost),
	}); err != nil {
		return nil, err
	}
	e.ServerFeatureGate = gates

	e.GRPCAdditionalServerOptions = []grpc.ServerOption{
		grpc.ChainStreamInterceptor(relay.EndWith(streams)), grpc.StaticConnWindowSize(etcdconf.Window), grpc.StaticStreamWindowSize(etcdconf.Window),
	}
	e.ZapLoggerBuilder = embed.NewZapLoggerBuilder(lg)
	return e, nil
}
