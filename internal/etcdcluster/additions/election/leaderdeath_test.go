package election

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// The leader is killed, or freezes, while clients write through the others. There is a new
// leader long before Raft would notice, and every write takes effect exactly once.
func TestNobodyMissesALostLeader(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	procs := map[*membertest.Master]*membertest.Process{}
	for _, m := range ms {
		m.Cfg.Heartbeat, m.Cfg.Election = 200*time.Millisecond, 10*time.Second
		procs[m] = membertest.StartProcess(t, m, ms)
	}
	for _, m := range ms {
		m.WaitServing()
	}
	for _, fault := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP} {
		leader := membertest.LeaderOfProcesses(t, ms)
		rest := slices.DeleteFunc(slices.Clone(ms), func(m *membertest.Master) bool { return m == leader })
		timeouts := func() int { // elections after Raft's own timeout
			n := 0
			for _, m := range rest {
				n += strings.Count(procs[m].Log(), "is starting a new election") - strings.Count(procs[m].Log(), "stands for election")
			}
			return n
		}
		before := timeouts()
		var busy, wg sync.WaitGroup
		var written sync.Map
		lost := make(chan struct{})
		for i, m := range rest {
			cl := m.Client()
			for j := range 10 {
				busy.Add(1)
				wg.Go(func() {
					key := fmt.Sprintf("%v-%d-%d", fault, i, j)
					n, err := writeThrough(t.Context(), cl, key, busy.Done, lost)
					if err != nil {
						t.Errorf("%v, through %s: %v", fault, m.Cfg.Name, err)
					}
					written.Store(key, n)
				})
			}
		}
		busy.Wait()
		must.Do(t, procs[leader].Cmd.Process.Signal(fault))
		close(lost)
		wg.Wait()
		if n := timeouts() - before; n > 0 {
			t.Errorf("%v: Raft's own timeout came first, %d times", fault, n)
		}
		if t.Failed() {
			for _, m := range rest {
				t.Logf("log of %s:\n%s", m.Cfg.Name, procs[m].Log())
			}
			return
		}
		if fault == syscall.SIGSTOP { // it now forwards what it had received before
			must.Do(t, procs[leader].Cmd.Process.Signal(syscall.SIGCONT))
		} else {
			<-procs[leader].Done
			procs[leader] = membertest.RunProcess(t, leader)
		}
		leader.WaitServing()
		written.Range(func(key, n any) bool {
			got, err := leader.Client().Get(t.Context(), key.(string))
			if err != nil || len(got.Kvs) != 1 || got.Kvs[0].Version != n.(int64) {
				t.Errorf("%s: %d writes were answered, done is %v, %v", key, n, got, err)
			}
			return true
		})
	}
}

// writeThrough writes a key again and again as the API server does, until twenty writes after
// the leader was lost. It returns how many writes were answered.
func writeThrough(ctx context.Context, cl *clientv3.Client, key string, started func(), lost <-chan struct{}) (written int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, membertest.Patience)
	defer cancel()
	begin := sync.OnceFunc(started)
	defer begin()
	revision := int64(0)
	for after := 0; after < 20; written++ {
		resp, err := cl.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
			Then(clientv3.OpPut(key, "x")).Else(clientv3.OpGet(key)).Commit()
		if err != nil {
			return written, fmt.Errorf("write %d: %w", written, err)
		}
		if !resp.Succeeded {
			return written, fmt.Errorf("write %d is refused, and nobody else writes", written)
		}
		revision = resp.Header.Revision
		if written == 5 {
			begin()
		}
		select {
		case <-lost:
			after++
		default:
		}
	}
	return written, nil
}

// The leadership is moved while clients create keys through every member. A leader that is
// handing over drops proposals, without telling the members that forwarded them. In the end the
// leader stops. Then only writes that were under way through it may fail.
func TestNobodyMissesAHandOver(t *testing.T) {
	t.Parallel()
	ms := membertest.MakeCalm(membertest.NewMasters(t, 3)) // Raft gives a hand-over up after an election timeout
	membertest.StartAll(ms)
	ctx, cancel := context.WithTimeout(t.Context(), membertest.Patience)
	defer cancel()
	var made atomic.Int64
	var over atomic.Bool
	var stopping atomic.Pointer[membertest.Master]
	var wg sync.WaitGroup
	for i := range 30 {
		through := ms[i%len(ms)]
		cl := through.Client()
		wg.Go(func() {
			for n := 0; !over.Load(); n++ {
				key := fmt.Sprintf("%d-%d", i, n)
				resp, err := cl.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", 0)).Then(clientv3.OpPut(key, "x")).Commit()
				if err != nil && stopping.Load() == through && (status.Code(err) != codes.Unknown || errors.Is(err, rpctypes.ErrTimeoutDueToLeaderFail)) {
					return // the member has stopped, and is not only handing over
				}
				if err != nil || !resp.Succeeded {
					if !over.Load() {
						t.Errorf("%s: %v, %v", key, resp, err)
					}
					return
				}
				made.Add(1)
			}
		})
	}
	for range 10 {
		next := made.Load() + 200
		testwait.For(t, "writes", membertest.Patience, func() error {
			if n := made.Load(); n < next {
				return fmt.Errorf("%d so far", n)
			}
			return nil
		})
		leader := membertest.LeaderOf(t, ms)
		to := ms[(slices.Index(ms, leader)+1)%len(ms)]
		st, err := to.Client().Status(ctx, to.Cfg.ClientURL)
		if err == nil {
			_, err = leader.Client().MoveLeader(ctx, st.Header.MemberId)
		}
		if err != nil {
			t.Error(err)
		}
	}
	leader := membertest.LeaderOf(t, ms)
	stopping.Store(leader)
	if err := leader.Stop(); err != nil {
		t.Error(err)
	}
	over.Store(true)
	cancel() // ends the goroutines that wait
	wg.Wait()
}
