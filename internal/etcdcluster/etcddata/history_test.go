package etcddata

import (
	"testing"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/test/must"
)

// A deposed leader's last entries stay in its files when it gets a snapshot. They were never committed.
func TestEntriesBeforeAForeignSnapshotDoNotCount(t *testing.T) {
	var tail logTail
	take := func(kind int64, m proto.Message) {
		data := must.Get(proto.Marshal(m))(t)
		must.Do(t, tail.take(&walpb.Record{Type: &kind, Data: data}))
	}
	for index := range uint64(3) {
		take(wal.EntryType, &raftpb.Entry{Term: new(uint64(2)), Index: new(index + 1), Data: []byte("x")})
	}
	take(wal.StateType, &raftpb.HardState{Commit: new(uint64(1))})
	take(wal.SnapshotType, &walpb.Snapshot{Term: new(uint64(3)), Index: new(uint64(9))})
	take(wal.StateType, &raftpb.HardState{Commit: new(uint64(9))})
	if tail.acknowledged().Index != 1 || tail.committedAt(2).Index != 0 || tail.last().Index != 9 {
		t.Errorf("%+v", tail)
	}
}
