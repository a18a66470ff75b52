package additions

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/additions/election"
	"github.com/hactl/hactl/internal/etcdcluster/additions/relay"
	"github.com/hactl/hactl/internal/etcdcluster/additions/repeat"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/etcdlog"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// TestWhatWeRelyOnInEtcd lists what hactl uses in etcd although etcd does not promise it. If it fails
// after an update of etcd, change the code that the case names, and then the case.
func TestWhatWeRelyOnInEtcd(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	for _, m := range ms {
		m.Cfg.Heartbeat, m.Cfg.Election, m.Cfg.Disabled = membertest.Calm.Heartbeat, membertest.Calm.Election, config.Additions()
	}
	membertest.StartAll(ms)
	t.Run("MsgForgetLeader and MsgHup reach Raft through Process: succession.go", func(t *testing.T) { electsOnRequest(t, ms) })
	t.Run("ForceSnapshot writes a snapshot with the next entry: refused.go", func(t *testing.T) { snapshotsOnRequest(t, ms[0]) })
	t.Run("the errors after which the client repeats a write: relay", repeatsOnlyAfter)
	t.Run("the number of comparisons in a transaction: fence.go", func(t *testing.T) {
		if embed.DefaultMaxTxnOps != repeat.MaxCompares {
			t.Errorf("etcd allows %d", embed.DefaultMaxTxnOps)
		}
	})
	t.Run("the number of log files: space.go", func(t *testing.T) {
		if embed.DefaultMaxWALs != etcddata.MaxLogFiles {
			t.Errorf("etcd keeps %d", embed.DefaultMaxWALs)
		}
	})
	t.Run("texts", hasTexts)
}

// hasTexts looks for code in etcd's source, because most of these texts only appear in rare failures.
func hasTexts(t *testing.T) {
	dirOf := func(module string) string {
		dir, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", module).Output()
		if err != nil {
			t.Fatalf("find the source of %s: %v", module, err)
		}
		return strings.TrimSpace(string(dir))
	}
	server, raft := dirOf("go.etcd.io/etcd/server/v3"), dirOf("go.etcd.io/raft/v3")
	compact := func(code string) string { return strings.Join(strings.Fields(code), "") }
	for _, c := range []struct{ ours, theirs, code string }{
		{"etcdlog", "etcdserver/server.go", `lg.Warn(` + strconv.Quote(etcdlog.ServerErrorLine) + `, zap.Error(err))`},
		{"etcdlog", "etcdserver/server.go", `lg.Error(` + strconv.Quote(etcdlog.RefusedChangeLine)},
		{"etcdlog", "etcdserver/server.go", `lg.Warn(` + strconv.Quote(etcdlog.UnannouncedLine)},
		{"etcdlog", "raft/log.go", `logger.Panicf("` + etcdlog.ForgottenLine},
		{"etcddata/history.go", "storage/wal/util.go", `"%016x-%016x.wal"`},
		{"succession.go: CutPeer", "etcdserver/api/rafthttp/stream.go", `if paused { continue }`},
		{"member.go", "etcdserver/server.go", `permanently removed from the cluster"`},
		{"member.go", "etcdserver/api/rafthttp/util.go", `permanently removed from the cluster"`},
		{"member.go", "etcdserver/bootstrap.go", `has already been bootstrapped"`},
		{"member.go", "etcdserver/bootstrap.go", `"cannot fetch cluster info`},
		{"etcdlog", "etcdserver/api/membership/cluster.go", strconv.Quote(etcdlog.ReplayedAdditionLine) + `, zap.String("cluster-id", c.cid.String()),
			zap.String("local-member-id", c.localID.String()), zap.String("added-peer-id", m.ID.String())`},
		{"etcdadmin/alarm.go", "etcdserver/api/v3rpc/maintenance.go", `resp.Errors = append(resp.Errors, a.String())`},
		{"repeat.go: ErrProposalDropped", "etcdserver/api/v3rpc/util.go", `return status.Error(codes.Unknown, err.Error())`},
		{"etcdadmin/upkeep.go", "storage/mvcc/kvstore.go", `has been compacted"`},
		{"etcddata/data.go", "storage/backend/backend.go", `os.CreateTemp(dir, "db.tmp.*")`},
		{"etcdadmin/work.go", "storage/backend/metrics.go", `Subsystem: "disk", Name: "defrag_inflight"`},
		{"etcdadmin/work.go", "etcdserver/metrics.go", `Subsystem: "server", Name: "snapshot_apply_in_progress_total"`},
		{"agent/probe/member.go", "storage/wal/metrics.go", `Subsystem: "disk", Name: "wal_fsync_duration_seconds"`},
		{"gray/judge.go", "storage/wal/metrics.go", `"wal_fsync_duration_seconds", Help: "The latency distributions of fsync called by WAL."`},
		{"agent/observe/trends.go", "storage/backend/metrics.go", `Subsystem: "disk", Name: "backend_commit_duration_seconds"`},
		{"agent/observe/trends.go", "storage/mvcc/metrics.go", `Subsystem: "mvcc", Name: "db_total_size_in_bytes"`},
	} {
		path := filepath.Join(server, c.theirs)
		if file, is := strings.CutPrefix(c.theirs, "raft/"); is {
			path = filepath.Join(raft, file)
		}
		source, err := os.ReadFile(path)
		if err != nil || !strings.Contains(compact(string(source)), compact(c.code)) {
			t.Errorf("%s relies on %s in etcd's %s (%v)", c.ours, c.code, c.theirs, err)
		}
	}
}

// electsOnRequest makes a follower the leader while the leader lives, which no timeout would do.
func electsOnRequest(t *testing.T, ms []*membertest.Master) {
	leader, ctx := membertest.LeaderOf(t, ms), membertest.Within(t)
	var followers []*etcdserver.EtcdServer
	for _, m := range ms {
		if m != leader {
			followers = append(followers, m.Server())
		}
	}
	next := followers[0]
	testwait.For(t, "the follower to lead", membertest.Patience, func() error {
		if next.Leader() == next.MemberID() {
			return nil
		}
		err := errors.New("another member leads")
		for _, s := range followers {
			err = errors.Join(err, s.Process(ctx, election.ForgetLeader(uint64(s.MemberID()))))
		}
		return errors.Join(err, next.Process(ctx, election.Campaign(uint64(next.MemberID()))))
	})
}

func snapshotsOnRequest(t *testing.T, m *membertest.Master) {
	s := m.Server()
	membertest.MustPut(t, m, "k", "before")
	before := s.AppliedIndex()
	// Like hactl, from the goroutine that applies the log, because the flag has no lock.
	refuseAChange(m, t)
	testwait.For(t, "a snapshot", membertest.Patience, func() error {
		all, err := wal.ValidSnapshotEntries(zap.NewNop(), datadir.ToWALDir(m.Cfg.DataDir))
		if err == nil && (len(all) == 0 || all[len(all)-1].GetIndex() <= before) {
			err = fmt.Errorf("none after the index %d: %v", before, all)
		}
		return err
	})
}

// refuseAChange proposes a change of the members that etcd refuses when it applies it.
func refuseAChange(m *membertest.Master, t *testing.T) {
	t.Helper()
	if _, err := m.Client().MemberUpdate(membertest.Within(t), 1, []string{"http://127.0.0.1:1"}); err == nil {
		t.Fatal("a member that does not exist was changed")
	}
}

// failsOnce is a member whose first transaction ends with err.
type failsOnce struct {
	pb.UnimplementedKVServer
	err   error
	calls atomic.Int32
}

func (f *failsOnce) Txn(context.Context, *pb.TxnRequest) (*pb.TxnResponse, error) {
	if f.calls.Add(1) == 1 {
		return nil, f.err
	}
	return &pb.TxnResponse{}, nil
}

func repeatsOnlyAfter(t *testing.T) {
	repeated := map[error]bool{relay.ErrNotSent: true, relay.ErrOutcomeUnknown: false, repeat.ErrOutcomeUnknown: false}
	for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
		repeated[status.Error(code, "any text")] = code == codes.Canceled || code == codes.DeadlineExceeded
	}
	for after, want := range repeated {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		must.Do(t, err)
		member, server := &failsOnce{err: after}, grpc.NewServer()
		pb.RegisterKVServer(server, member)
		go func() { _ = server.Serve(ln) }()
		t.Cleanup(server.Stop)
		cl, err := clientv3.New(clientv3.Config{Endpoints: []string{ln.Addr().String()}, Logger: zap.NewNop()})
		must.Do(t, err)
		t.Cleanup(func() { _ = cl.Close() })
		_, err = cl.Txn(membertest.Within(t)).Then(clientv3.OpPut("k", "v")).Commit()
		if got := member.calls.Load() > 1; got != want {
			t.Errorf("after %v: repeated is %v, want %v (%v)", after, got, want, err)
		}
	}
}
