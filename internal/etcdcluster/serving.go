package etcdcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/backstop"
	"github.com/hactl/hactl/internal/etcdcluster/relay"
)

// A master's API server has its own way to the member (Config.LocalAddress), which is open only
// while the member can answer everything. At all other times its connections reach the master's
// agent, which passes its calls on to another member (package standin).

const (
	// localRetry is the pause before the local address is tried again.
	localRetry = time.Second
	// voterCheck is the pause between two looks at whether a learner has become a voter.
	voterCheck = 100 * time.Millisecond
)

// serveLocal answers this master's API server until ctx ends, and then sends it elsewhere.
func (m *Member) serveLocal(ctx context.Context, e *embed.Etcd) {
	if m.cfg.LocalAddress == "" || !waitVoter(ctx, e.Server) {
		return
	}
	var said string
	for ctx.Err() == nil {
		err := m.serveLocalOnce(ctx, e)
		if err != nil && err.Error() != said {
			said = err.Error()
			m.cfg.Logger.Warn("the API server cannot reach its own etcd member", "member", m.cfg.Name, "err", err)
		}
		sleep.For(ctx, localRetry)
	}
}

// waitVoter waits until the member is a voter, because a learner answers few calls. It returns
// false if ctx ends before.
func waitVoter(ctx context.Context, s *etcdserver.EtcdServer) bool {
	tick := time.NewTicker(voterCheck)
	defer tick.Stop()
	for s.IsLearner() {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
	return true
}

func (m *Member) serveLocalOnce(ctx context.Context, e *embed.Etcd) error {
	server, err := localServer(e)
	if err != nil {
		return err
	}
	defer server.Leave()
	ln, err := backstop.Listen(m.cfg.LocalAddress)
	if err != nil {
		return err
	}
	defer ln.Close()
	unmark, err := mark(m.cfg.StateDir, servingPart)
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

// A running member locks bytes after the end of lockFile, to tell its state. They have nothing to do with
// the lock on the whole file, which is of another kind.
const (
	servingPart int64 = 1<<20 + iota // the local address is open
	runningPart                      // it takes part in elections
)

// mark locks a part of lockFile. unmark releases the lock, and so does the end of the process, before
// its clients can notice that.
func mark(stateDir string, part int64) (unmark func(), err error) {
	f, err := os.OpenFile(filepath.Join(stateDir, lockFile), os.O_RDWR|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, err
	}
	if f, err = backstop.EndFirst(f); err != nil {
		return nil, err
	}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, lockOf(part, unix.F_WRLCK)); err != nil {
		return nil, errors.Join(fmt.Errorf("lock a part of %s: %w", f.Name(), err), f.Close())
	}
	return sync.OnceFunc(func() {
		_ = unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, lockOf(part, unix.F_UNLCK))
		_ = f.Close()
	}), nil
}

func lockOf(part int64, kind int16) *unix.Flock_t {
	return &unix.Flock_t{Type: kind, Start: part, Len: 1}
}

// Serves reports whether the member with this state folder answers its master's API server.
func Serves(stateDir string) bool { return partLocked(stateDir, servingPart) }

func partLocked(stateDir string, part int64) bool {
	f, err := os.Open(filepath.Join(stateDir, lockFile))
	if err != nil {
		return false
	}
	defer f.Close()
	lock := lockOf(part, unix.F_WRLCK)
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, lock) == nil && lock.Type != unix.F_UNLCK
}
