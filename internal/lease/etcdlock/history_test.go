package etcdlock

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/history"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/history/linear"
	"github.com/hactl/hactl/test/must"
)

func leaseID(id int64) clientv3.LeaseID { return clientv3.LeaseID(id) }

func claim(holder string) lease.Claim {
	return lease.Claim{ID: holder, Holder: holder, TTL: 3 * time.Second}
}

// Five clients take, renew, release and read while a member is killed. The history must be one
// that a single lock could have.
func TestHistoryIsLinearizable(t *testing.T) {
	t.Parallel()
	cluster := etcdtest.StartProcesses(t, 3, etcdtest.Options{})
	file := filepath.Join(t.TempDir(), "history")
	out := must.Get(history.Open(file))(t)
	defer out.Close()
	var wg sync.WaitGroup
	for id := range 5 {
		l := must.Get(dial(t, cluster).Lock("history"))(t)
		name := fmt.Sprintf("c%d", id)
		r := history.New(history.Config{Who: name, Out: out})
		wg.Go(func() { client(name, r.Lock(l)) })
	}
	leader := cluster.Leader()
	leader.Kill()
	wg.Wait()
	leader.Restart()
	tail := linear.Tail{Name: file}
	ops := must.Get(tail.Next())(t)
	report, err := linear.Check(ops)
	if err != nil {
		t.Error(err)
	}
	t.Logf("%+v", report)
	if report.Terms == 0 {
		t.Error("nobody ever took the lock: the history says nothing")
	}
}

// client takes the lock without waiting for the last lease to expire: this test is not about
// time. The recorder writes down the answers.
func client(name string, l lease.Lock) {
	for range 25 {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		if rec, err := l.Read(ctx); err == nil && (rec.Token == 0 || rec.Ended) {
			if h, err := l.Take(ctx, rec, claim(name)); err == nil {
				for range 2 {
					_ = h.Renewal(0)(ctx)
				}
				_ = h.Release(ctx, lease.Release{Reason: "test"})
			}
		}
		cancel()
	}
}
