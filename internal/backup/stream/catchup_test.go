package stream

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/lease"

	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/backlog"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// behind returns a site with one member, whose chain lacks so many changes of 2 KB, and the last one's revision.
func behind(t testing.TB, changes int, o etcdtest.Options) (s *site, last int64) {
	s = newSite(t, 1, o)
	w := s.lead()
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

func TestThePaceOfABacklog(t *testing.T) {
	const ticks, pageRevisions = 200, 20
	for name, c := range map[string]struct {
		page    time.Duration // how long one takes
		written int64         // in each tick
		pages   int           // in all ticks, give or take one
	}{
		"quick pages":                {page: 10 * time.Millisecond, written: 1, pages: 1000}, // 10 s of 200
		"pages that overrun a share": {page: 40 * time.Millisecond, written: 1, pages: 250},
		"pages of several shares":    {page: 400 * time.Millisecond, written: 1, pages: 25},
		"a cluster without writes":   {page: 400 * time.Millisecond, pages: 25},
		"a busy cluster":             {page: 400 * time.Millisecond, written: 5, pages: 100}, // twice its writes
	} {
		synctest.Test(t, func(t *testing.T) {
			pages := 0
			w := New(Config{Backlog: func(ctx context.Context, from int64) (*backlog.Page, error) {
				pages++
				sleep.For(ctx, c.page)
				page := &backlog.Page{}
				for i := range int64(pageRevisions + 1) {
					page.Events = append(page.Events, &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte("k"), ModRevision: from + i}})
				}
				return page, nil
			}})
			byHand := &term{Writer: w, read: 1, latest: 1e6, unwatch: func() {}}
			for range ticks {
				byHand.latest += c.written
				if err := byHand.follow(t.Context(), c.written); err != nil || pages > c.pages+1 {
					t.Fatalf("%s: %d pages, want %d; %v", name, pages, c.pages, err)
				}
			}
			if pages < c.pages-1 {
				t.Errorf("%s: %d pages, want %d", name, pages, c.pages)
			}
		})
	}
}

// BenchmarkCatchUp prints how long etcd's writes take, at 200 a second, without a writer, and in the first minute
// in which one catches up. That is when a watch would cost most. With the rest of the hour's backlog, it then prints
// how many writes etcd takes at most.
func BenchmarkCatchUp(b *testing.B) {
	const rate, baseline = 200, 20 * time.Second
	for _, outage := range []time.Duration{5 * time.Minute, time.Hour} {
		b.Run(outage.String(), func(b *testing.B) {
			s, last := behind(b, rate*int(outage.Seconds()), etcdtest.Options{Quota: 16 << 30, Fsync: true})
			measure := func(phase string, d time.Duration) {
				var took []time.Duration
				var sum time.Duration
				began, ticks := time.Now(), time.Tick(time.Second/rate)
				for time.Since(began) < d {
					<-ticks
					asked := time.Now()
					must.Get(s.client.Put(b.Context(), "/registry/probe", "v"))(b)
					took, sum = append(took, time.Since(asked)), sum+time.Since(asked)
				}
				slices.Sort(took)
				n := len(took)
				b.Logf("%s: %.0fs, %.0f writes/s; mean %v, median %v, worst %v", phase, time.Since(began).Seconds(), float64(n)/time.Since(began).Seconds(), sum/time.Duration(n), took[n/2], took[n-1])
			}
			measure("before", baseline)
			w := s.startWithDefaults()
			measure("catching up", time.Minute)
			w.stop()
			measure("after", baseline)
			if outage == time.Hour { // a shorter backlog would end meanwhile
				compareCapacity(b, s)
			}
			_, c := s.open(s.full()[0], s.target)
			must.Do(s.t, c.Gap())
			b.Logf("the chain has reached revision %d of %d", c.End(), last)
		})
	}
}

func (s *site) startWithDefaults() *running {
	m := s.etcd.Members[0]
	return s.start(m, func(c *Config) { *c = s.config(m, new(atomic.Bool)) })
}

// compareCapacity compares each window with a writer to the two around it, so that a drift cancels out.
func compareCapacity(b *testing.B, s *site) {
	const rounds, window = 5, 10 * time.Second
	var kept []float64
	before := writeRate(b, s, window)
	for range rounds {
		w := s.startWithDefaults()
		during := writeRate(b, s, window)
		w.stop()
		after := writeRate(b, s, window)
		b.Logf("unthrottled writes/s: %.0f before, %.0f catching up, %.0f after", before, during, after)
		kept, before = append(kept, 2*during/(before+after)), after
	}
	slices.Sort(kept)
	b.ReportMetric(100*(1-kept[rounds/2]), "%lost-median")
	b.ReportMetric(100*(1-kept[rounds-1]), "%lost-least")
	b.ReportMetric(100*(1-kept[0]), "%lost-most")
}

// writeRate returns how many writes of 2 KB a second 16 clients make together.
func writeRate(b *testing.B, s *site, window time.Duration) float64 {
	var clients sync.WaitGroup
	var writes atomic.Int64
	began := time.Now()
	for i := range byte(16) {
		clients.Go(func() {
			noise, value := rand.NewChaCha8([32]byte{i}), make([]byte, 2000)
			for ; time.Since(began) < window; writes.Add(1) {
				_, _ = noise.Read(value[:len(value)/4])
				if _, err := s.client.Put(b.Context(), fmt.Sprint("/registry/probe", i), string(value)); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	clients.Wait()
	return float64(writes.Load()) / time.Since(began).Seconds()
}
