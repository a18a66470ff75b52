package etcdrestore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// TestMember is the temporary member of a test restore. It has no peers, listens on no port, and
// does not sync its writes.
type TestMember struct {
	clientv3.KV
	etcd *embed.Etcd
	copy string // removed by Close; empty: the data is the caller's
}

// StartTestMember starts a member with the data in dir, which a restore has written.
func StartTestMember(ctx context.Context, dir string) (m *TestMember, err error) {
	defer func() { // etcd's way of reporting what it cannot read
		if r := recover(); r != nil {
			err = fmt.Errorf("etcd does not start with the data: %v", r)
		}
	}()
	peer := url.URL{Scheme: "http", Host: "127.0.0.1:0"} // only a name
	cfg := embed.NewConfig()
	cfg.Dir, cfg.AdvertisePeerUrls, cfg.InitialCluster = dir, []url.URL{peer}, cfg.Name+"="+peer.String()
	cfg.ListenPeerUrls, cfg.ListenClientUrls, cfg.ListenClientHttpUrls, cfg.AdvertiseClientUrls = nil, nil, nil, nil
	cfg.UnsafeNoFsync, cfg.QuotaBackendBytes, cfg.MaxRequestBytes = true, -1, etcdconf.MaxRequestBytes
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop().WithOptions(zap.WithFatalHook(zapcore.WriteThenPanic)))
	e, err := embed.StartEtcd(cfg)
	if err != nil {
		return nil, fmt.Errorf("etcd does not start with the data: %w", err)
	}
	select {
	case <-e.Server.ReadyNotify():
		e.Server.AuthStore().AuthDisable() // its clients have no certificates
		return &TestMember{KV: v3client.New(e.Server), etcd: e}, nil
	case <-e.Server.StopNotify():
		err = errors.New("etcd stopped unexpectedly")
	case <-ctx.Done():
		err = ctx.Err()
	case <-time.After(time.Minute):
		err = errors.New("it has not elected itself after a minute")
	}
	e.Close()
	return nil, fmt.Errorf("start a member with the data: %w", err)
}

// StartCopy starts a TestMember with a copy of p's data, which needs as much space again.
func (p *Prepared) StartCopy(ctx context.Context) (*TestMember, error) {
	from, dir := filepath.Join(p.staging, etcddata.MemberDir), filepath.Join(p.staging, "test")
	db, err := os.Stat(filepath.Join(from, "snap", "db"))
	if err != nil {
		return nil, err
	}
	if err := etcddata.CheckFreeSpace(db.Size()+2*wal.SegmentSizeBytes, p.staging, etcddata.OldDataHint); err != nil {
		return nil, fmt.Errorf("copy the data for a test restore: %w", err)
	}
	if err := os.CopyFS(filepath.Join(dir, etcddata.MemberDir), os.DirFS(from)); err != nil {
		return nil, errors.Join(fmt.Errorf("copy the data for a test restore: %w", err), mounts.Remove(dir))
	}
	m, err := StartTestMember(ctx, dir)
	if err != nil {
		return nil, errors.Join(err, mounts.Remove(dir))
	}
	m.copy = dir
	return m, nil
}

// Serve answers etcd's clients at ln until stop is called. It lets everybody in, so ln must be private.
func (m *TestMember) Serve(ln net.Listener) (stop func()) {
	server := v3rpc.Server(m.etcd.Server, nil, nil)
	done := make(chan struct{})
	go func() { defer close(done); _ = server.Serve(ln) }() // its clients notice a failure
	return func() { server.Stop(); <-done }
}

// Close stops the member.
func (m *TestMember) Close() {
	m.etcd.Close()
	if m.copy != "" {
		_ = mounts.Remove(m.copy) // or Discard does
	}
}
