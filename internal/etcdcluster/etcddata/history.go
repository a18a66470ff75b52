package etcddata

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"

	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// Entry identifies an entry of Raft's log. Term and Index alone do not: members whose disks were
// rolled back use the same terms a second time.
type Entry struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	Sum   uint32 `json:"sum,omitempty"` // CRC-32 of its data; 0: it has none
}

// Before reports whether a log that ends with e loses an election against one that has other.
func (e Entry) Before(other Entry) bool {
	return cmp.Or(cmp.Compare(e.Term, other.Term), cmp.Compare(e.Index, other.Index)) < 0
}

// History is what a master says about its member's log, whether or not the member runs. It is empty
// if there is no usable log.
type History struct {
	Master    string `json:"-"`
	ClusterID string `json:"clusterID,omitempty"`
	MemberID  string `json:"memberID,omitempty"`
	Last      Entry  `json:"last,omitzero"`
	// Acknowledged is the last entry with data that is known to be committed.
	Acknowledged Entry `json:"acknowledged,omitzero"`
	// Asked is the committed entry at the index that was asked for; zero: there is none yet, or no longer.
	Asked Entry `json:"asked,omitzero"`

	Runs   bool `json:"runs,omitempty"`   // the member takes part in elections, or is about to
	Serves bool `json:"serves,omitempty"` // it has been ready since its start
	Led    bool `json:"led,omitempty"`    // it has a leader
	// Diverged says that the member was found to have diverged, and stays out.
	Diverged bool `json:"diverged,omitempty"`
}

// SufficesFor reports whether h is all that the member with the history own needs to hear.
func (h History) SufficesFor(own History) bool {
	conclusive := h.Asked.Index != 0 || h.Acknowledged.Index < own.Acknowledged.Index
	return h.Led && h.ClusterID == own.ClusterID && conclusive
}

// ReadHistory returns the History of the member with these directories, except for Led. It reads
// only those files of the log that it needs.
func ReadHistory(stateDir, dataDir string, asked uint64) (History, error) {
	if state, _ := InspectData(stateDir, dataDir); state != DataIntact {
		return History{}, nil
	}
	files, err := logFiles(datadir.ToWALDir(dataDir))
	if err != nil {
		return History{}, err
	}
	var t *logTail
	found := func() bool { return t != nil && t.acknowledged().Index != 0 }
	for from := len(files) - 1; from >= 0 && !found(); from-- {
		t = &logTail{}
		if err := decodeLog(files[from:], t.take); err != nil {
			return History{}, err
		}
	}
	h := History{
		ClusterID: wire.ID(t.cluster), MemberID: wire.ID(t.member), Last: t.last(), Acknowledged: t.acknowledged(), Asked: t.committedAt(asked),
		Diverged: Diverged(stateDir) != "", Runs: partLocked(stateDir, RunningPart), Serves: Serves(stateDir),
	}
	if h.Asked.Index == 0 && asked != 0 && asked <= t.committed {
		h.Asked, err = committedEntry(files, asked)
	}
	return h, err
}

// committedEntry returns the committed entry at index, or zero if files do not have it.
func committedEntry(files []string, index uint64) (Entry, error) {
	for i, file := range slices.Backward(files) {
		var sequence, first uint64
		if _, err := fmt.Sscanf(filepath.Base(file), "%016x-%016x.wal", &sequence, &first); err != nil || first > index {
			continue
		}
		t := &logTail{}
		err := decodeLog(files[i:], func(rec *walpb.Record) error {
			if t.committed >= index {
				return errEnough
			}
			return t.take(rec)
		})
		return t.committedAt(index), err
	}
	return Entry{}, nil
}

// logTail has the entries in some consecutive files of a log.
type logTail struct {
	member, cluster uint64
	entries         []Entry // by index, with gaps where a snapshot came
	committed       uint64
	snapshot        Entry // the last one
}

func (t *logTail) take(rec *walpb.Record) error {
	switch rec.GetType() {
	case wal.EntryType:
		var e raftpb.Entry
		if err := proto.Unmarshal(rec.Data, &e); err != nil {
			return err
		}
		t.entries = append(t.upTo(e.GetIndex()-1), Entry{e.GetTerm(), e.GetIndex(), crc32.ChecksumIEEE(e.Data)})
	case wal.SnapshotType:
		var s walpb.Snapshot
		if err := proto.Unmarshal(rec.Data, &s); err != nil {
			return err
		}
		t.snapshot = Entry{Term: s.GetTerm(), Index: s.GetIndex()}
		if s.GetIndex() > t.committed && t.at(s.GetIndex()).Term != s.GetTerm() {
			t.entries = t.upTo(t.committed) // the leader's snapshot replaces the rest, which may never have been committed
		}
	default:
		r := logReader{end: logEnd{member: t.member, cluster: t.cluster, committed: t.committed}}
		if err := r.take(rec); err != nil {
			return err
		}
		t.member, t.cluster, t.committed = r.end.member, r.end.cluster, r.end.committed
	}
	return nil
}

// upTo returns the entries up to and including index.
func (t *logTail) upTo(index uint64) []Entry {
	n, _ := slices.BinarySearchFunc(t.entries, index+1, func(e Entry, i uint64) int { return cmp.Compare(e.Index, i) })
	return t.entries[:n]
}

func (t *logTail) at(index uint64) Entry {
	if es := t.upTo(index); len(es) > 0 && es[len(es)-1].Index == index {
		return es[len(es)-1]
	}
	return Entry{}
}

func (t *logTail) committedAt(index uint64) Entry {
	if index > t.committed {
		return Entry{}
	}
	return t.at(index)
}

func (t *logTail) acknowledged() Entry {
	for _, e := range slices.Backward(t.upTo(t.committed)) {
		if e.Sum != 0 {
			return e
		}
	}
	return Entry{}
}

func (t *logTail) last() Entry {
	if n := len(t.entries); n > 0 && !t.entries[n-1].Before(t.snapshot) {
		return t.entries[n-1]
	}
	return t.snapshot
}
