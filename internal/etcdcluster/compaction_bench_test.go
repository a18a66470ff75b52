package etcdcluster

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/etcd/pkg/v3/traceutil"
	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.uber.org/zap"

	"github.com/hactl/hactl/test/must"
)

// BenchmarkCompaction compacts 200 MB of history in etcd's store, with our steps and with etcd's,
// and prints the longest wait of a writer meanwhile. Run it with -benchtime 1x.
func BenchmarkCompaction(b *testing.B) {
	for _, size := range []int{1 << 10, 16 << 10} {
		for name, steps := range map[string]mvcc.StoreConfig{
			"hactl": {CompactionBatchLimit: compactionBatch, CompactionSleepInterval: compactionPause},
			"stock": {},
		} {
			b.Run(fmt.Sprintf("%d KB/%s", size>>10, name), func(b *testing.B) {
				be := backend.NewDefaultBackend(zap.NewNop(), filepath.Join(b.TempDir(), "db"))
				defer be.Close()
				store := mvcc.NewStore(zap.NewNop(), be, &lease.FakeLessor{}, steps)
				defer store.Close()
				var longest time.Duration
				for b.Loop() {
					b.StopTimer()
					for i := range 200 << 20 / size {
						store.Put(fmt.Append(nil, i%1000), make([]byte, size), lease.NoLease)
					}
					store.Commit()
					b.StartTimer()
					longest = max(longest, longestWriteDuringCompaction(b, store))
				}
				b.ReportMetric(float64(longest.Milliseconds()), "ms-longest-write")
			})
		}
	}
}

func longestWriteDuringCompaction(b *testing.B, store mvcc.KV) (longest time.Duration) {
	done := must.Get(store.Compact(traceutil.TODO(), store.Rev()))(b)
	for tick := time.Tick(10 * time.Millisecond); ; {
		select {
		case <-done:
			return longest
		case <-tick:
			began := time.Now()
			store.Put([]byte("key"), nil, lease.NoLease)
			longest = max(longest, time.Since(began))
		}
	}
}
