package membertest

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// Observed returns how many values a histogram has.
func Observed(t *testing.T, registry prometheus.Gatherer, name string) uint64 {
	t.Helper()
	families := must.Get(registry.Gather())(t)
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetHistogram().GetSampleCount()
		}
	}
	t.Fatalf("there is no %s", name)
	return 0
}

// Within returns a context that ends after Patience, or with the test.
func Within(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	t.Cleanup(cancel)
	return ctx
}

// WithDamagedLeader starts three members, and changes a value in the leader's database.
func WithDamagedLeader(t *testing.T) (bad *Master, good []*Master) {
	t.Helper()
	ms := MakeCalm(NewMasters(t, 3))
	StartAll(ms)
	MustPut(t, ms[0], "k", "good value")
	bad = LeaderOf(t, ms)
	etcdtest.Rot(t, bad.Client(), bad.Cfg.DataDir, "k", "good value", "evil value")
	return bad, slices.DeleteFunc(ms, func(m *Master) bool { return m == bad })
}

// NewRawKV returns a client that does not try again.
func NewRawKV(t *testing.T, m *Master) clientv3.KV {
	t.Helper()
	conn := must.Get(grpc.NewClient("passthrough:///"+strings.TrimPrefix(m.Cfg.ClientURL, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
	t.Cleanup(func() { _ = conn.Close() })
	return clientv3.NewKVFromKVClient(pb.NewKVClient(conn), nil)
}

// Hold prevents a defragmentation of m from ending until release is called, by reading the
// database.
func (m *Master) Hold() (release func()) {
	m.TB.Helper()
	s := m.Server().Backend().Snapshot()
	release = sync.OnceFunc(func() { _ = s.Close() })
	m.TB.Cleanup(release) // or the member of a failed test never stops
	return release
}

// Defragment starts a defragmentation like any client, and returns when the database is locked.
func (m *Master) Defragment(cl *clientv3.Client) (ended chan error) {
	m.TB.Helper()
	ended = make(chan error, 1)
	go func() {
		_, err := cl.Defragment(context.Background(), m.Cfg.ClientURL)
		ended <- err
	}()
	testwait.For(m.TB, "the defragmentation of "+m.Cfg.Name, Patience, func() error {
		select {
		case err := <-ended:
			m.TB.Fatalf("it ended: %v", err)
		default:
		}
		if made, err := filepath.Glob(filepath.Join(m.Cfg.DataDir, "member/snap/db.tmp.*")); len(made) == 0 {
			return errors.Join(errors.New("not begun"), err)
		}
		return nil
	})
	return ended
}

// WantEvent waits for the next event of a watch, which must have this value.
func WantEvent(t *testing.T, seen clientv3.WatchChan, value string) {
	t.Helper()
	for {
		select {
		case r, ok := <-seen:
			if !ok || r.Err() != nil {
				t.Fatalf("the watch ended: %v", r.Err())
			}
			if len(r.Events) == 0 {
				continue
			}
			if len(r.Events) != 1 || string(r.Events[0].Kv.Value) != value {
				t.Fatalf("the watch saw %v, want %q", r.Events, value)
			}
			return
		case <-time.After(Patience):
			t.Fatalf("the watch never saw %q", value)
		}
	}
}

// Denied reports whether err is a refusal by package keyguard.
func Denied(err error) bool { return status.Code(err) == codes.PermissionDenied }

// PutIf returns a write of the API server: it takes effect only if the key has the given
// revision; 0: only if there is no such key.
func PutIf(key string, revision int64) *pb.TxnRequest {
	return &pb.TxnRequest{
		Compare: []*pb.Compare{{
			Key: []byte(key), Target: pb.Compare_MOD, Result: pb.Compare_EQUAL, TargetUnion: &pb.Compare_ModRevision{ModRevision: revision},
		}},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key)}}}},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte(key)}}}},
	}
}
