package stream

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/lease"

	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/etcdcluster/backlog"
	"github.com/hactl/hactl/test/etcdtest"
)

// behind returns a site with one member, whose chain lacks so many changes of 2 KB, and the last one's revision.
func behind(t testing.TB, changes int, o etcdtest.Options) (s *site, last int64) {
	s = newSite(t, 1, o)
	w := s.start(s.etcd.Members[0])
	s.await("a writer", current)
	s.stored(s.put("/registry/before", ""))
	w.stop()
	noise, value := rand.NewChaCha8([32]byte{}), make([]byte, 2000)
	s.etcd.Members[0].WithServer(func(server *etcdserver.EtcdServer) {
		for i := range changes { // a lone member needs no Raft, which would take minutes
			_, _ = noise.Read(value[:len(value)/4])
			last = server.KV().Put(fmt.Append(nil, "/registry/k", i%500), value, lease.NoLease)
		}
	})
	return s, last
}

// recentWatcher fails the test if a watch begins before a revision.
type recentWatcher struct {
	clientv3.Watcher
	t     *testing.T
	since int64
}

func (w recentWatcher) Watch(ctx context.Context, key string, opts ...clientv3.OpOption) clientv3.WatchChan {
	if from := clientv3.OpGet(key, opts...).Rev(); from < w.since {
		w.t.Errorf("a watch begins at revision %d, before %d", from, w.since)
	}
	return w.Watcher.Watch(ctx, key, opts...)
}

// The member also fails in the middle, and the queue is smaller than the backlog.
func TestABacklogIsNotWatched(t *testing.T) {
	t.Parallel()
	s, last := behind(t, 5*maxWatchLag, etcdtest.Options{})
	want := s.state()
	s.start(s.etcd.Members[0], func(c *Config) {
		c.Etcd.Watcher, c.Buffer = recentWatcher{c.Etcd.Watcher, t, last - maxWatchLag}, 256<<10
		read, calls := c.Backlog, 0
		c.Backlog = func(ctx context.Context, from int64) (*backlog.Page, error) {
			if calls++; calls%3 == 0 {
				return nil, errors.New("the member restarts")
			}
			return read(ctx, from)
		}
	})
	s.stored(s.put("/registry/after", ""))
	s.restores(s.full()[0], s.target, want)
}

func TestAnUnreadableBacklogIsLeftOut(t *testing.T) {
	t.Parallel()
	s, last := behind(t, 2*maxWatchLag, etcdtest.Options{})
	s.start(s.etcd.Members[0], func(c *Config) {
		c.Etcd.Watcher = recentWatcher{c.Etcd.Watcher, t, last}
		c.Backlog = func(context.Context, int64) (*backlog.Page, error) { return nil, errors.New("no socket") }
	})
	s.await("a new chain", func(r ledger.Stream) bool {
		return current(r) && r.Broke != nil && strings.Contains(r.Broke.Error, "no socket")
	})
}

// BenchmarkCatchUp prints how long etcd's writes take, at 200 a second, without a writer, and in the first minute
// in which one catches up. That is when a watch would cost most.
func BenchmarkCatchUp(b *testing.B) {
	const rate, baseline = 200, 20 * time.Second
	for _, outage := range []time.Duration{5 * time.Minute, time.Hour} {
		b.Run(outage.String(), func(b *testing.B) {
			s, last := behind(b, rate*int(outage.Seconds()), etcdtest.Options{Quota: 8 << 30, Fsync: true})
			measure := func(phase string, d time.Duration) {
				var took []time.Duration
				var sum time.Duration
				began, ticks := time.Now(), time.Tick(time.Second/rate)
				for time.Since(began) < d {
					<-ticks
					asked := time.Now()
					_, err := s.client.Put(b.Context(), "/registry/probe", "v")
					s.ok(err)
					took, sum = append(took, time.Since(asked)), sum+time.Since(asked)
				}
				slices.Sort(took)
				n := len(took)
				b.Logf("%s: %.0fs, %.0f writes/s; mean %v, median %v, worst %v", phase, time.Since(began).Seconds(), float64(n)/time.Since(began).Seconds(), sum/time.Duration(n), took[n/2], took[n-1])
			}
			measure("before", baseline)
			w := s.start(s.etcd.Members[0], func(c *Config) { *c = s.config(s.etcd.Members[0], new(atomic.Bool)) })
			measure("catching up", time.Minute)
			w.stop()
			measure("after", baseline)
			_, c := s.open(s.full()[0], s.target)
			s.ok(c.Gap())
			b.Logf("the chain has reached revision %d of %d", c.End(), last)
		})
	}
}
