package etcdrestore

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

// appendUnheard appends an entry to the log of a stopped member, as if the leader had died
// after it told its client, but not this member, that the entry is committed.
func appendUnheard(t *testing.T, m *membertest.Master, requests ...*etcdserverpb.InternalRaftRequest) {
	t.Helper()
	dir := datadir.ToWALDir(m.Cfg.DataDir)
	log := must.Get(readLog(zap.NewNop(), dir))(t)
	w := must.Get(wal.Open(zap.NewNop(), dir, &walpb.Snapshot{Index: log.snapshot.Index, Term: log.snapshot.Term}))(t)
	defer w.Close()
	_, state, entries, err := w.ReadAll()
	must.Do(t, err)
	last := entries[len(entries)-1]
	var more []*raftpb.Entry
	for i, r := range requests {
		data := must.Get(proto.Marshal(r))(t)
		more = append(more, &raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Term: new(last.GetTerm()), Index: new(last.GetIndex() + uint64(i) + 1), Data: data})
	}
	must.Do(t, w.Save(state, more))
}

func writes(id uint64, key, value string) *etcdserverpb.InternalRaftRequest {
	return &etcdserverpb.InternalRaftRequest{Header: &etcdserverpb.RequestHeader{ID: id}, Put: &etcdserverpb.PutRequest{Key: []byte(key), Value: []byte(value)}}
}

// Any entry in a member's log may have been confirmed to a client, even if the member never
// learned that it is committed.
func TestReplayKeepsWhatWasNeverHeardToBeCommitted(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	membertest.StartAll(ms)
	membertest.MustPut(t, ms[0], "heard", "1")
	membertest.StopEach(ms...)
	m := ms[0]
	before := etcddata.ReadDataStatus(m.Cfg.StateDir, m.Cfg.DataDir)
	// Such a log also has entries in which another member describes itself.
	moved := &etcdserverpb.InternalRaftRequest{Header: &etcdserverpb.RequestHeader{ID: 1 << 41}, ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
		Member_ID: 42, MemberAttributes: &membershippb.Attributes{Name: "m9"},
	}}
	appendUnheard(t, m, writes(1<<40, "unheard", "1"), moved, writes(1<<40+1, "unheard", "2"))
	after := etcddata.ReadDataStatus(m.Cfg.StateDir, m.Cfg.DataDir)
	if after.State != etcddata.DataIntact || after.Index != before.Index+3 || after.Committed != before.Committed || !after.Newer(before) || len(after.Voters) != 3 {
		t.Errorf("it holds %+v, and before %+v; want three more entries, not committed, of three voters", after, before)
	}
	log := must.Get(readLog(zap.NewNop(), datadir.ToWALDir(m.Cfg.DataDir)))(t)
	unheard := 0 // what would be missing with only the entries that the member knew to be committed
	for _, e := range log.entries {
		if e.GetIndex() > log.state.GetCommit() {
			unheard++
		}
	}
	if unheard -= int(before.Index - before.Committed); unheard != 3 { // it may have stopped before a new leader's first commit
		t.Errorf("%d entries were never heard to be committed, want 3", unheard)
	}
	dir := filepath.Join(t.TempDir(), "r")
	r := must.Get(StartReplay(t.Context(), m.Cfg, dir))(t)
	got := must.Get(r.Client().Get(membertest.Within(t), "", clientv3.WithPrefix()))(t)
	var have []string
	for _, kv := range got.Kvs {
		have = append(have, fmt.Sprintf("%s=%s", kv.Key, kv.Value))
	}
	if want := []string{"heard=1", "unheard=2"}; !slices.Equal(have, want) {
		t.Errorf("it has %v, want %v", have, want)
	}
	s, err := etcdadmin.New(etcdadmin.Config{Endpoints: []string{r.Endpoint()}}).Save(membertest.Within(t), filepath.Join(t.TempDir(), "s"), nil)
	if err != nil || s.Revision != got.Header.Revision {
		t.Errorf("a snapshot of it: %+v, %v; want revision %d", s, err, got.Header.Revision)
	}
	r.Close()
	if f, err := ReplayedDatabase(dir); err != nil {
		t.Error(err)
	} else if rev, err := etcddata.LastRevision(f.Name()); err != nil || rev != got.Header.Revision {
		t.Errorf("its database is at revision %d, %v; want %d", rev, err, got.Header.Revision)
	}
	if _, err := os.Stat(m.Cfg.DataDir); err != nil {
		t.Error(err)
	}
	if now := etcddata.ReadDataStatus(m.Cfg.StateDir, m.Cfg.DataDir); now.Index != after.Index {
		t.Errorf("the member's own data changed: %+v", now)
	}
}
