package stream

import (
	"bytes"
	"context"
	cryptorand "crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// load writes all kinds of revisions until stop is called. Its errors are part of the faults.
func (s *site) load() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var done sync.WaitGroup
	done.Go(func() {
		random := rand.New(rand.NewPCG(1, 2))
		key := func(dir string) string { return fmt.Sprintf("/registry/%s/%02d", dir, random.IntN(40)) }
		for sleep.For(ctx, 5*time.Millisecond) {
			ops := []clientv3.Op{clientv3.OpPut(key("a"), cryptorand.Text())}
			switch random.IntN(6) {
			case 0:
				ops = []clientv3.Op{clientv3.OpDelete(key("a"))}
			case 1:
				ops = []clientv3.Op{clientv3.OpDelete(key("b")[:len("/registry/b/1")], clientv3.WithPrefix())}
			case 2, 3:
				ops = append(ops, clientv3.OpPut(key("b"), ""), clientv3.OpDelete(key("c")))
			case 4:
				ops = append(ops, clientv3.OpPut(key("c"), "\x00\xff"))
			}
			short, cancel := context.WithTimeout(ctx, time.Second)
			_, _ = s.client.Txn(short).Then(ops...).Commit()
			cancel()
		}
	})
	stop = func() { cancel(); done.Wait() }
	s.t.Cleanup(stop)
	return stop
}

// After each fault, etcd is asked for all keys. In the end the first backup must lead to each of those states.
func TestEveryStateIsRestoredUnderFaults(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3, etcdtest.Options{})
	writers, members := map[string]*running{}, map[string]*etcdtest.Member{}
	for _, m := range s.etcd.Members {
		writers[m.Name], members[m.Name] = s.start(m), m
	}
	began := s.await("a writer", current).Began
	stop := s.load()
	var history []state
	note := func() {
		history = append(history, s.state())
		s.put("/registry/noted", "")
	}
	settled := func() ledger.Stream {
		note()
		s.stored(history[len(history)-1].revision)
		return s.await("a writer", current)
	}

	// The writer's master is lost, and it has etcd's leader.
	lost := settled().Master
	s.eventually("the leader on the writer's master", func(ctx context.Context) error {
		status, err := s.client.Status(ctx, members[lost].Endpoint())
		if err == nil && status.Leader != status.Header.MemberId {
			_, err = s.etcd.Client(s.etcd.Leader()).MoveLeader(ctx, status.Header.MemberId)
		}
		return err
	})
	writers[lost].kill()
	members[lost].Kill()
	settled()
	members[lost].Restart()
	members[lost].WaitServing()
	writers[lost] = s.start(members[lost])

	// etcd compacts, and the answer to an upload is lost.
	compacted := settled()
	s.eventually("a compaction", func(ctx context.Context) error {
		if _, err := s.client.Compact(ctx, compacted.Revision, clientv3.WithCompactPhysical()); err != nil && !strings.Contains(err.Error(), "compacted") {
			return err
		}
		return nil
	})
	s.forgets.Store(true)

	// The destination is down, and meanwhile the writer dies with its queue.
	dead := settled().Master
	s.down.Store(true)
	s.await("the failure", func(r ledger.Stream) bool { return r.Failed != nil && !r.Current })
	note()
	writers[dead].kill()
	s.eventually("a full backup", func(ctx context.Context) error { _, err := s.job.Save(ctx); return err })
	note()
	s.down.Store(false)
	settled()
	writers[dead] = s.start(members[dead])

	// One master loses the destination, and later delivers its queue on top of what another one has stored.
	cut := settled().Master
	writers[cut].cut.Store(true)
	s.await("another writer", func(r ledger.Stream) bool { return current(r) && r.Master != cut })
	writers[cut].cut.Store(false)

	// Nobody has a lock for long, so several write at the same time.
	for range 10 {
		s.eventually("the lock's removal", func(ctx context.Context) error {
			_, err := s.client.Delete(ctx, ledger.StreamKeys+"lock/", clientv3.WithPrefix())
			return err
		})
		s.stored(s.put("/registry/noted", ""))
	}
	settled()
	stop()

	bases := slices.DeleteFunc(s.full(), func(e backup.Entry) bool { return e.Revision < began })
	s.eventually("a chain without gaps", func(context.Context) error {
		if _, c := s.open(bases[0], s.target); c.End() < history[len(history)-1].revision {
			return fmt.Errorf("it ends at %d: %w", c.End(), c.Gap())
		}
		return nil
	})
	for _, base := range bases {
		for _, want := range history {
			if want.revision >= base.Revision {
				s.restores(base, s.target, want)
			}
		}
	}
}

// slowKV counts the transactions, and delays each. None begins while somebody holds its lock.
type slowKV struct {
	clientv3.KV
	sync.RWMutex
	delay time.Duration
	count atomic.Int64
}

func (kv *slowKV) Txn(ctx context.Context) clientv3.Txn {
	kv.RLock()
	defer kv.RUnlock()
	kv.count.Add(1)
	sleep.For(ctx, kv.delay)
	return kv.KV.Txn(ctx)
}

// A watch delivers the revisions one by one. Each tick asks etcd, and here it takes longer than the time between two.
func TestSlowTicksLeaveTimeForChanges(t *testing.T) {
	t.Parallel()
	const writes = 200
	s := newSite(t, 1, etcdtest.Options{})
	slow := &slowKV{delay: 250 * time.Millisecond}
	s.lead(func(c *Config) { slow.KV, c.Etcd.KV, c.Tick = c.Etcd.KV, slow, 200*time.Millisecond })
	s.stored(s.put("/registry/k", ""))
	var last int64
	func() {
		slow.Lock()
		defer slow.Unlock()
		for range writes {
			last = s.put("/registry/k", "")
		}
		slow.count.Store(0)
	}()
	s.stored(last)
	if n := slow.count.Load(); n > writes/2 {
		t.Errorf("it asked etcd %d times while it read %d revisions", n, writes)
	}
}

// A replay through etcd's API would let the lease expire, split or exceed a request, and fill the quota.
func TestReplayIsNoClient(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1, etcdtest.Options{})
	s.put("/registry/deleted before", "")
	s.put("/registry/kept", "1")
	s.put("/registry/kept", "2")
	must.Get(s.client.Delete(t.Context(), "/registry/deleted before"))(t)
	s.lead()
	long := must.Get(s.client.Grant(t.Context(), 3600))(t)
	s.put("/registry/events/a", "", clientv3.WithLease(long.ID))
	short := must.Get(s.client.Grant(t.Context(), 3600))(t)
	for i := range 3 { // their removal is one revision, larger than a request may be
		s.put(fmt.Sprint("/registry/leased/", i, strings.Repeat("k", 800<<10)), "", clientv3.WithLease(short.ID))
	}
	alive := s.state()
	must.Get(s.client.Revoke(t.Context(), short.ID))(t)
	revoked := s.state()
	for range 40 {
		s.put("/registry/large", strings.Repeat(cryptorand.Text(), 1<<20/26))
	}
	last := s.state()
	s.stored(last.revision)
	base := s.full()[0]
	s.restores(base, s.target, alive)
	s.restores(base, s.target, revoked)

	file, c := s.open(base, s.target)
	database := must.Get(os.Open(file))(t)
	defer database.Close()
	dir := t.TempDir()
	member := etcdconf.Config{Name: "m1", Cluster: "prod", StateDir: dir, DataDir: filepath.Join(dir, "data"), PeerURL: "http://127.0.0.1:0", Quota: 20 << 20}
	s.eventually("a piece with the lease's TTL", func(context.Context) error { // a slow answer is not waited for
		s.stored(s.put("/registry/events/b", "", clientv3.WithLease(long.ID)))
		last = s.state()
		s.stored(s.put("/registry/k", ""))
		_, c = s.open(base, s.target)
		ttl := int64(0)
		must.Do(s.t, c.Read(t.Context(), last.revision, func(r chain.Revision) error {
			if string(r.Events[0].Kv.Key) == "/registry/events/b" {
				ttl = r.Leases[int64(long.ID)]
			}
			return nil
		}))
		if ttl != long.TTL {
			return fmt.Errorf("it has %d", ttl)
		}
		return nil
	})
	restored := must.Get(etcdrestore.Restore(member, etcdrestore.Source{Database: database, Changes: c.Changes(t.Context(), last.revision), Cause: etcddata.Restoring}))(t)
	must.Do(s.t, etcddata.ViewDatabase(filepath.Join(member.DataDir, "member/snap/db"), func(tx *bolt.Tx) error {
		var lease leasepb.Lease
		err := proto.Unmarshal(etcddata.Value(tx, schema.Lease, binary.BigEndian.AppendUint64(nil, uint64(long.ID))), &lease)
		if lease.ID != int64(long.ID) || lease.TTL != long.TTL {
			t.Errorf("the lease is %v, so its keys would not expire as they should", &lease)
		}
		return err
	}))
	m := must.Get(etcdrestore.StartTestMember(t.Context(), member.DataDir))(t)
	defer m.Close()
	got := must.Get(m.Get(t.Context(), "\x00", clientv3.WithFromKey()))(t)
	must.Do(s.t, last.differs(slices.DeleteFunc(got.Kvs, func(kv *mvccpb.KeyValue) bool { return strings.HasPrefix(string(kv.Key), layout.KeyGenerations) })))
	if restored.Revision != last.revision || got.Header.Revision < last.revision+etcdrestore.RevisionBump {
		t.Errorf("it restored revision %d, and continues with %d", restored.Revision, got.Header.Revision)
	}
}

// A snapshot has some revisions after its manifest's, and changes may be of other data.
func TestAdvance(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1, etcdtest.Options{})
	s.put("/registry/k", "early")
	early := s.state()
	s.put("/registry/k", "late")
	s.put("/registry/other", "")
	must.Get(s.job.Save(t.Context()))(t)
	base := s.full()[0]
	advance := func(after int64, events ...*mvccpb.Event) (int64, error) {
		file, _ := s.open(base, s.target)
		return etcdrestore.Advance(file, etcdrestore.Changes{After: after, To: after + int64(len(events)), Read: func(_ []*mvccpb.Event, apply func([]*mvccpb.Event, map[int64]int64) error) error {
			if len(events) == 0 {
				return nil
			}
			return apply(events, nil)
		}})
	}
	if keys, err := advance(early.revision); keys != int64(len(early.keys)) || err != nil {
		t.Errorf("it has %d keys, want %d: %v", keys, len(early.keys), err)
	}
	next := base.Revision + 1
	for name, e := range map[string]*mvccpb.Event{
		"a version is missing":    {Kv: &mvccpb.KeyValue{Key: []byte("/registry/k"), CreateRevision: early.revision, ModRevision: next, Version: 4}},
		"it was created again":    {Kv: &mvccpb.KeyValue{Key: []byte("/registry/k"), CreateRevision: early.revision + 1, ModRevision: next, Version: 3}},
		"an unknown key goes":     {Type: mvccpb.Event_DELETE, Kv: &mvccpb.KeyValue{Key: []byte("/registry/x"), ModRevision: next}},
		"a revision was left out": {Kv: &mvccpb.KeyValue{Key: []byte("/registry/k"), CreateRevision: early.revision, ModRevision: next + 1, Version: 3}},
	} {
		if _, err := advance(base.Revision, e); !errors.Is(err, etcdrestore.ErrChangesMismatch) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The queue outlasts a compaction. What does not fit into it is lost, and then a new chain begins.
func TestALongOutage(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1, etcdtest.Options{})
	s.lead(func(c *Config) { c.Buffer = 256 << 10 })
	outage := func(writes int) state {
		s.stored(s.put("/registry/before", ""))
		s.down.Store(true)
		for range writes {
			noise := make([]byte, 32<<10)
			_, _ = cryptorand.Read(noise)
			s.put("/registry/noise", string(noise))
		}
		during := s.state()
		s.await("the failure", func(r ledger.Stream) bool { return r.Failed != nil && !r.Current && r.Writer == "" })
		must.Get(s.client.Compact(t.Context(), s.put("/registry/after", ""), clientv3.WithCompactPhysical()))(t)
		s.down.Store(false)
		return during
	}
	during := outage(2)
	s.stored(s.put("/registry/last", ""))
	s.restores(s.full()[0], s.target, during)

	during = outage(30)
	s.stored(s.put("/registry/last", ""))
	if _, c := s.open(s.full()[0], s.target); c.End() >= during.revision {
		t.Fatal("the queue has kept more than its limit")
	}
	r := s.await("a new chain", func(r ledger.Stream) bool { return current(r) && r.Broke != nil })
	after := s.state()
	s.stored(s.put("/registry/last", ""))
	full := s.full()
	s.restores(full[len(full)-1], s.target, after)
	if _, c := s.open(full[0], s.target); !errors.Is(c.Gap(), chain.ErrGap) || !strings.Contains(r.Broke.Error, "compacted") {
		t.Errorf("the old chain ends at %d of %d: %v; %+v", c.End(), during.revision, c.Gap(), r.Broke)
	}
}

// After a return to disk images, etcd uses the same revisions for other changes.
func TestAnotherHistoryGetsAnotherID(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1, etcdtest.Options{})
	for _, ahead := range []int64{0, 1_000_000} {
		w := s.lead()
		w.stop()
		old := must.Get(s.ledger.ID(t.Context()))(t)
		number := s.put("/registry/k", "ours") + ahead
		d := &chain.Draft{Header: chain.Header{ID: old}}
		must.Do(s.t, d.Add(chain.Revision{Number: number, Time: time.Now(), Events: []*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: []byte("theirs"), ModRevision: number}}}}))
		name, file, err := new(chain.Sealer).Seal(d, s.keys.Recipients)
		must.Do(s.t, err)
		must.Do(s.t, chain.FolderOf(s.target, old).Put(t.Context(), name.String(), file))

		w = s.start(s.etcd.Members[0])
		want := s.put("/registry/k", "later")
		r := s.await("a writer that goes on", func(r ledger.Stream) bool { return current(r) && r.Revision > want })
		w.stop()
		if after, err := chain.List(t.Context(), chain.FolderOf(s.target, old), number); r.ID == old || r.Broke == nil || len(after) != 1 {
			t.Fatalf("the other history was continued: %+v, %v, %v", r, after, err)
		}
	}
}

func TestEachMasterFillsItsOwnDirectory(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1, etcdtest.Options{})
	must.Get(s.job.Save(t.Context()))(t)
	var own []backup.Target
	for _, master := range []string{"m1", "m2"} {
		dir := must.Get(backup.NewTarget("dir://"+filepath.Join(t.TempDir(), "new"), backup.Options{}))(t)
		own = append(own, dir)
		s.start(s.etcd.Members[0], func(c *Config) {
			c.Master, c.Open = master, func() (backup.Target, error) { return dir, nil }
			c.Save = func(ctx context.Context) error { _, err := s.job.SaveTo(ctx, dir.String()); return err }
		})
		s.await(master, func(r ledger.Stream) bool { return r.Master == master && current(r) && r.OwnDisk })
	}
	want := s.state()
	s.put("/registry/k", "")
	for i, dir := range own {
		s.await("the revision", func(r ledger.Stream) bool { return r.Master == fmt.Sprint("m", i+1) && r.Revision >= want.revision })
		all := must.Get(dir.List(t.Context()))(t)
		s.target = dir
		s.restores(all[0], dir, want)
	}
}

func nodeValue(t *testing.T, heartbeat int64, ready corev1.ConditionStatus) []byte {
	at := metav1.Unix(heartbeat, 0)
	node := corev1.Node{Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready, LastHeartbeatTime: at}}}}
	node.ManagedFields = []metav1.ManagedFieldsEntry{{Time: &at}}
	raw := must.Get(node.Marshal())(t)
	value := must.Get((&runtime.Unknown{Raw: raw}).Marshal())(t)
	return append([]byte("k8s\x00"), value...)
}

func TestWhatIsAHeartbeat(t *testing.T) {
	h := heartbeats{"/other", map[string][32]byte{}}
	for i, c := range []struct {
		key     string
		version int64
		value   []byte
		want    bool
	}{
		{"/other/leases/kube-node-lease/w1", 2, nil, true}, {"/other/leases/kube-node-lease/w1", 1, nil, false}, {"/other/leases/kube-node-lease/w1", 0, nil, false},
		{"/other/masterleases/10.0.0.1", 9, nil, true}, {"/other/peerserverleases/apiserver-a", 9, nil, true},
		{"compact_rev_key", 9, nil, true}, {layout.KeySingletons + "x/beat", 9, nil, true}, {layout.KeySingletons + "vip/will", 9, nil, true},
		{layout.KeySingletons + "x/term", 9, nil, false}, {"/other/configmaps/leases/beat", 9, nil, false}, {ledger.StreamKeys + "lock/x", 1, nil, true},
		{"/other/minions/w1", 7, nodeValue(t, 1, "True"), false}, {"/other/minions/w1", 8, nodeValue(t, 2, "True"), true},
		{"/other/minions/w1", 9, nodeValue(t, 3, "False"), false}, {"/other/minions/w1", 0, nil, false}, {"/other/minions/w1", 1, nodeValue(t, 3, "False"), false},
		{"/other/minions/w2", 2, []byte("k8s:enc:"), false}, {"/other/minions/w2", 3, []byte("k8s:enc:"), false},
	} {
		if got := h.all([]*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: []byte(c.key), Version: c.version, Value: c.value}}}); got != c.want {
			t.Errorf("%d: %s, version %d: %v", i, c.key, c.version, got)
		}
	}
}

// The writer's own records count as heartbeats, too.
func TestHeartbeatsWait(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1, etcdtest.Options{})
	const lease = "/registry/leases/kube-node-lease/w1"
	s.put(lease, "")
	w := s.lead(func(c *Config) { c.Linger = time.Hour })
	s.stored(s.put("/registry/k", ""))
	first := s.put(lease, "")
	for range 2 {
		s.put(lease, "")
		written := time.Now()
		r := s.await("a record that they need not be stored", func(r ledger.Stream) bool { return r.Safe.After(written) })
		if pieces, err := chain.List(t.Context(), chain.FolderOf(s.target, r.ID), first); len(pieces) > 0 || err != nil {
			t.Fatalf("heartbeats have caused %v, %v", pieces, err)
		}
	}
	w.stop()
	s.lead(func(c *Config) { c.Linger = time.Millisecond })
	s.stored(s.put("/registry/k", ""))
	s.stored(s.put(lease, ""))
}

func TestTimeline(t *testing.T) {
	var line timeline
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	for i, revision := range []int64{10, 10, 20, 30} {
		line.add(sample{revision, at(10 * i), at(10*i + 1)})
	}
	for revision, want := range map[int64][2]time.Time{9: {at(1), {}}, 10: {at(1), at(10)}, 11: {at(21), at(10)}, 30: {at(31), at(30)}, 31: {at(99), at(30)}} {
		if got := [2]time.Time{line.seen(revision, at(99)), line.complete(revision)}; got != want {
			t.Errorf("revision %d: %v, want %v", revision, got, want)
		}
	}
	for range 3 * maxSamples {
		line.add(sample{revision: 30})
	}
	if n := len(line); n > 2*maxSamples || n < maxSamples {
		t.Errorf("it has %d samples", n)
	}
}

// No writer runs while the gossip key changes. The next one catches up, and its chain can still be read.
func TestANewGossipKeyIsInTheChainInTime(t *testing.T) {
	s := newSite(t, 1, etcdtest.Options{})
	const file = "etc/kubernetes/pki/hactl/gossip.key"
	old, next := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	s.keys.Files = map[string][]byte{file: pki.GossipKeyOf(old)}
	writer := s.lead()
	s.stored(s.put("/registry/a", "1"))
	writer.stop()
	s.keys.Files = map[string][]byte{file: pki.Keyring{Active: [][]byte{next}, Retired: [][]byte{old}}.Marshal()}
	for i, what := range []string{rotation.Gossip, "etcd"} {
		key := layout.KeyRotations + what + "/"
		sealer := must.Get(pki.NewSealer([][]byte{old, next}[i], "rotation of cluster prod", key))(t)
		value := must.Get(sealer.Seal([]byte(`{"stage":"issue"}`)))(t)
		s.put(key+"order", string(value))
	}
	s.start(s.etcd.Members[0])
	want := s.state()
	s.stored(s.put("/registry/a", "2"))
	s.restores(s.full()[0], s.target, want)
}
