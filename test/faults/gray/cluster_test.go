//go:build faults

package gray

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// member is a process with a client that counts up a key through it, and watches that key there.
type member struct {
	*membertest.Master
	process  *membertest.Process
	id       uint64
	host     string
	written  atomic.Int64  // the last number whose write was answered
	watched  atomic.Int64  // the last number that the watch has seen
	answerer atomic.Uint64 // the member that has answered that write
	took     atomic.Int64  // and its duration
}

type cluster struct {
	*testing.T
	members []*member // the first leader first
	began   time.Time
}

// newCluster starts three members, of which the first few have the addition turned off. Without early elections, and
// with a long timeout, only a verdict replaces a leader that lives.
func newCluster(t *testing.T, off int) *cluster {
	c, masters := &cluster{T: t}, membertest.NewMasters(t, 3)
	for i, m := range masters {
		m.Cfg.Heartbeat, m.Cfg.Election, m.Cfg.Disabled = 100*time.Millisecond, 5*time.Second, []config.Addition{config.EarlyElection}
		if i < off {
			m.Cfg.Disabled = append(m.Cfg.Disabled, config.GrayFailover)
		}
		host := strings.TrimSuffix(strings.TrimPrefix(m.Cfg.ClientURL, "http://"), ":2379")
		c.members = append(c.members, &member{Master: m, host: host, process: membertest.StartProcess(t, m, masters)})
	}
	ctx, stop := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	for _, m := range c.members {
		m.WaitServing()
		m.id = c.status(m).Header.MemberId
		cl := m.Client()
		clients.Go(func() { c.count(ctx, m, cl) })
		clients.Go(func() { c.watch(ctx, m, cl) })
	}
	t.Cleanup(func() {
		stop()
		clients.Wait()
		for _, m := range c.members {
			if t.Failed() {
				t.Logf("log of %s:\n%s", m.Cfg.Name, m.process.Log())
			}
		}
	})
	c.lead(c.members[0])
	c.writes(50, c.members...)
	return c
}

func (c *cluster) status(m *member) *clientv3.StatusResponse {
	cl := m.Client()
	defer cl.Close()
	return must.Get(cl.Status(membertest.Within(c.T), m.Cfg.ClientURL))(c.T)
}

func (c *cluster) await(what string, is func() bool) {
	c.Helper()
	testwait.Until(c.T, what, membertest.Patience, is)
	if !c.began.IsZero() {
		c.Logf("after %v: %s", time.Since(c.began).Round(10*time.Millisecond), what)
	}
}

// leader returns the leader that m follows, once there is one.
func (c *cluster) leader(m *member) *member {
	at := -1
	testwait.Until(c.T, "a leader", membertest.Patience, func() bool {
		lead := c.status(m).Leader
		at = slices.IndexFunc(c.members, func(m *member) bool { return m.id == lead })
		return at >= 0
	})
	return c.members[at]
}

func (c *cluster) lead(m *member) {
	must.Get(c.leader(m).Client().MoveLeader(membertest.Within(c.T), m.id))(c.T)
}

// count reads the numbers, and writes m's next one as an API server would. No number may be behind a write that
// any member has answered.
func (c *cluster) count(ctx context.Context, m *member, cl *clientv3.Client) {
	for range sleep.Rounds(ctx, 50*time.Millisecond) {
		written := map[string]int64{}
		for _, each := range c.members {
			written[each.host] = each.written.Load()
		}
		call, cancel := context.WithTimeout(ctx, 5*time.Second)
		got, err := cl.Get(call, "127.", clientv3.WithPrefix())
		var version, revision int64
		for i := 0; err == nil && i < len(got.Kvs); i++ {
			kv := got.Kvs[i]
			if want := written[string(kv.Key)]; kv.Version < want {
				c.Errorf("%s: %s is %d after %d was written", m.Cfg.Name, kv.Key, kv.Version, want)
			}
			if string(kv.Key) == m.host {
				version, revision = kv.Version, kv.ModRevision
			}
		}
		if began := time.Now(); err == nil {
			unchanged := clientv3.Compare(clientv3.ModRevision(m.host), "=", revision)
			if put, err := cl.Txn(call).If(unchanged).Then(clientv3.OpPut(m.host, fmt.Sprint(version+1))).Commit(); err == nil && put.Succeeded {
				m.written.Store(version + 1)
				m.answerer.Store(put.Header.MemberId)
				m.took.Store(int64(time.Since(began)))
			}
		}
		cancel()
	}
}

// watch wants each number once, and in order.
func (c *cluster) watch(ctx context.Context, m *member, cl *clientv3.Client) {
	for r := range cl.Watch(ctx, m.host, clientv3.WithRev(1)) {
		for _, e := range r.Events {
			if want := m.watched.Add(1); string(e.Kv.Value) != fmt.Sprint(want) {
				c.Errorf("%s: the watch has %s in place of %d", m.Cfg.Name, e.Kv.Value, want)
			}
		}
	}
}

// writes waits until the clients of the members have written and seen n more numbers.
func (c *cluster) writes(n int64, through ...*member) {
	c.Helper()
	want := map[*member]int64{}
	for _, m := range through {
		want[m] = m.written.Load() + n
	}
	for _, m := range through {
		testwait.Until(c.T, "writes through "+m.Cfg.Name, membertest.Patience, func() bool { return min(m.written.Load(), m.watched.Load()) >= want[m] })
		c.Logf("a write through %s took %v", m.Cfg.Name, time.Duration(m.took.Load()).Round(time.Millisecond))
	}
}

// slowDisk makes each of m's syncs take 0.4 s longer, until heal is called.
func (c *cluster) slowDisk(m *member) (heal func()) {
	strace := exec.Command("strace", "-f", "-qq", "-o", "/dev/null", "-e", "trace=fsync,fdatasync",
		"-e", "inject=fsync,fdatasync:delay_exit=400000", "-p", strconv.Itoa(m.process.PID()))
	must.Do(c.T, strace.Start())
	heal = sync.OnceFunc(func() {
		_ = strace.Process.Signal(syscall.SIGTERM)
		_ = strace.Wait()
	})
	c.Cleanup(heal)
	return heal
}

// wantTerm fails unless m is in that term.
func (c *cluster) wantTerm(m *member, term uint64) {
	c.Helper()
	if now := c.status(m).RaftTerm; now != term {
		c.Errorf("the term is %d, want %d", now, term)
	}
}
