package stream

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// BenchmarkReplay applies one hour and ten hours of changes at 200 a second, in a piece for each second. Each
// change rewrites one of 50,000 objects of 2 KB, of which a tenth cannot be compressed.
func BenchmarkReplay(b *testing.B) {
	for _, changes := range []int{720_000, 7_200_000} {
		b.Run(fmt.Sprint(changes), func(b *testing.B) {
			s := newSite(b, 1, etcdtest.Options{})
			must.Get(s.job.Save(b.Context()))(b)
			s.etcd.Members[0].Stop()
			base := s.full()[0]
			s.invent(base.ID, base.Revision, changes)
			debug.FreeOSMemory()
			var peak uint64
			held := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
			used := processorTime()
			b.ResetTimer()
			for range b.N {
				file, c := s.open(base, s.target)
				replay := etcdrestore.Changes{After: base.Revision, To: c.End()}
				replay.Read = func(_ []*mvccpb.Event, apply func([]*mvccpb.Event, map[int64]int64) error) error {
					return c.Read(b.Context(), c.End(), func(r chain.Revision) error {
						if r.Number%1000 == 0 {
							metrics.Read(held)
							peak = max(peak, held[0].Value.Uint64()-held[1].Value.Uint64())
						}
						return apply(r.Events, r.Leases)
					})
				}
				must.Get(etcdrestore.Advance(file, replay))(b)
				fi := must.Get(os.Stat(file))(b)
				b.ReportMetric(float64(fi.Size()>>20), "MiB-database")
			}
			b.ReportMetric(b.Elapsed().Seconds()/float64(b.N), "s")
			b.ReportMetric((processorTime()-used).Seconds()/float64(b.N), "s-of-CPU")
			b.ReportMetric(float64(peak>>20), "MiB-peak-memory")
		})
	}
}

func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it only fails for wrong arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// invent stores a chain of so many changes after a revision.
func (s *site) invent(id string, revision int64, changes int) {
	source := rand.NewChaCha8([32]byte{})
	random, objects := rand.New(source), make([]*mvccpb.KeyValue, 50_000)
	var sealer chain.Sealer
	var last chain.Revision
	for range changes / 200 {
		d := &chain.Draft{Header: chain.Header{ID: id, Previous: last.Digest()}}
		for range 200 {
			revision++
			i := random.IntN(len(objects))
			if objects[i] == nil {
				objects[i] = &mvccpb.KeyValue{Key: fmt.Append(nil, "/registry/pods/default/web-", i), CreateRevision: revision, Value: make([]byte, 2000)}
			}
			kv := objects[i]
			kv.ModRevision, kv.Version = revision, kv.Version+1
			_, _ = source.Read(kv.Value[:200]) // it never fails
			last = chain.Revision{Number: revision, Time: time.Now(), Events: []*mvccpb.Event{{Kv: kv}}}
			must.Do(s.t, d.Add(last))
		}
		name, file, err := sealer.Seal(d, s.keys.Recipients)
		must.Do(s.t, err)
		must.Do(s.t, chain.FolderOf(s.target, id).Put(s.t.Context(), name.String(), file))
	}
}
