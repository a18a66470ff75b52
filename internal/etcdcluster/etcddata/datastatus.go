package etcddata

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// DataState is the state of a master's data.
type DataState string

// The states.
const (
	DataIntact  DataState = "whole"   // as far as is known without reading all of it
	DataLost    DataState = "lost"    // the master is a member, but its data is missing, or a part of it
	DataDamaged DataState = "damaged" // the data cannot be read, or differs from the majority's
	DataNone    DataState = "none"    // the master was never a member
	DataRemoved DataState = "removed" // the cluster removed the master's member
)

// DataStatus describes the cluster's data on a master's disk. It is available whether or not the
// member runs, and without a quorum.
type DataStatus struct {
	State     DataState `json:"data,omitempty"`
	Why       string    `json:"why,omitempty"`     // if the data is not whole
	Differs   bool      `json:"differs,omitempty"` // it is damaged, but can be read
	MemberID  string    `json:"memberID,omitempty"`
	ClusterID string    `json:"clusterID,omitempty"`

	// Term and Index are those of the last entry in the log. The master with the highest term
	// and, among these, the highest index has every write that a client was told about, as far
	// as any surviving master has it.
	Term      uint64    `json:"term,omitempty"`
	Index     uint64    `json:"index,omitempty"`
	Committed uint64    `json:"committedIndex,omitempty"` // as far as the member knew; later entries may be committed, too
	Written   time.Time `json:"written,omitzero"`         // when the last entry was written, to about a second
	Voters    []string  `json:"voters,omitempty"`         // the IDs of all voters, according to this log
	// Ancestors are the IDs of the clusters that this one has replaced; see Generation.
	Ancestors []string `json:"ancestors,omitempty"`
	// Diverged says which masters lack writes that the member has acknowledged; empty: none is known to.
	Diverged string `json:"diverged,omitempty"`
	// Rewound says that the cluster's revision has yet to be bumped; see NoteRewind.
	Rewound bool `json:"rewound,omitempty"`
}

// Newer reports whether h has entries that other does not have.
func (h DataStatus) Newer(other DataStatus) bool {
	if h.Term != other.Term {
		return h.Term > other.Term
	}
	return h.Index > other.Index
}

// InspectData returns the state of the data of the member with the given directories, and why it
// is not whole. It does not read the data.
func InspectData(stateDir, dataDir string) (state DataState, why string) {
	in, err := ReadIntent(stateDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return DataDamaged, err.Error()
	}
	if in.State == Removed {
		return DataRemoved, ErrRemoved.Error()
	}
	if why := Fault(stateDir); why != "" {
		return DataDamaged, why
	}
	_, err = os.Stat(datadir.ToBackendFileName(dataDir))
	switch there := wal.Exist(datadir.ToWALDir(dataDir)); {
	case there && err == nil:
		return DataIntact, ""
	case in.State == Used || there || err == nil:
		return DataLost, dataDir + " has no data, or only a part"
	}
	return DataNone, "there is no member data"
}

// ReadDataStatus returns what the member with the given directories holds. It changes nothing.
func ReadDataStatus(stateDir, dataDir string) DataStatus {
	var h DataStatus
	if in, err := ReadIntent(stateDir); err == nil {
		h.MemberID, h.ClusterID = in.MemberID, in.ClusterID
	}
	h.State, h.Why = InspectData(stateDir, dataDir)
	h.Differs = h.State == DataDamaged && Differs(stateDir)
	if h.State != DataIntact && !h.Differs {
		return h
	}
	end, err := readLogEnd(datadir.ToWALDir(dataDir))
	if err != nil {
		h.State, h.Why, h.Differs = DataDamaged, err.Error(), false
		return h
	}
	h.MemberID, h.ClusterID = wire.ID(end.member), wire.ID(end.cluster)
	h.Diverged, h.Rewound = Diverged(stateDir), Rewound(stateDir)
	h.Term, h.Index, h.Committed, h.Written = end.term, end.index, end.committed, end.written
	for _, id := range slices.Sorted(maps.Keys(end.voters)) {
		h.Voters = append(h.Voters, wire.ID(id))
	}
	if g, err := ReadGeneration(stateDir); err == nil && g.ClusterID == h.ClusterID {
		h.Ancestors = g.Ancestors
	}
	return h
}

// ReadVoters returns the IDs of the voters according to the log in dataDir, or nil if it cannot be read.
func ReadVoters(dataDir string) (ids []string) {
	end, _ := readLogEnd(datadir.ToWALDir(dataDir))
	for id := range end.voters {
		ids = append(ids, wire.ID(id))
	}
	return ids
}

// logEnd is what the end of a member's log says.
type logEnd struct {
	member, cluster uint64
	term, index     uint64 // of the last entry, or of a later snapshot
	committed       uint64
	voters          map[uint64]bool
	written         time.Time
}

// logReader keeps only what may matter at the end, because a log can have a gigabyte.
type logReader struct {
	end       logEnd
	snapshots []*walpb.Snapshot
	changes   []change // changes of the membership, by entry
}

type change struct {
	index uint64
	*raftpb.ConfChange
}

// readLogEnd reads the log in dir. The member may be running.
func readLogEnd(dir string) (logEnd, error) {
	files, err := logFiles(dir)
	if err != nil {
		return logEnd{}, err
	}
	var r logReader
	if err := decodeLog(files, r.take); err != nil {
		return logEnd{}, err
	}
	end := r.finish()
	if end.written.IsZero() {
		if fi, err := os.Stat(files[len(files)-1]); err == nil {
			end.written = fi.ModTime().UTC().Truncate(time.Second)
		}
	}
	return end, nil
}

// logFiles returns the paths of the log's files in dir, the oldest first. There is at least one.
func logFiles(dir string) ([]string, error) {
	names, err := fileutil.ReadDir(dir, fileutil.WithExt(".wal")) // sorted
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return nil, errors.New("no log file")
	}
	for i, name := range names {
		names[i] = filepath.Join(dir, name)
	}
	return names, nil
}

// errEnough ends decodeLog without an error.
var errEnough = errors.New("the rest of the log is not needed")

// decodeLog calls take for each record in consecutive files of a log.
func decodeLog(paths []string, take func(*walpb.Record) error) error {
	var files []fileutil.FileReader
	for _, path := range paths {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		files = append(files, fileutil.NewFileReader(f))
	}
	dec := wal.NewDecoder(files...)
	for {
		var rec walpb.Record
		err := dec.Decode(&rec)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) { // the last write was cut off
			return nil
		}
		if err == nil && rec.GetType() == wal.CrcType {
			if crc := dec.LastCRC(); crc != 0 {
				err = rec.Validate(crc)
			}
			dec.UpdateCRC(rec.GetCrc())
		} else if err == nil {
			err = take(&rec)
		}
		if errors.Is(err, errEnough) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the log in %s: %w", filepath.Dir(paths[0]), err)
		}
	}
}

func (r *logReader) take(rec *walpb.Record) error {
	switch rec.GetType() {
	case wal.MetadataType:
		var m etcdserverpb.Metadata
		if err := proto.Unmarshal(rec.Data, &m); err != nil {
			return err
		}
		r.end.member, r.end.cluster = m.GetNodeID(), m.GetClusterID()
	case wal.SnapshotType:
		var s walpb.Snapshot
		if err := proto.Unmarshal(rec.Data, &s); err != nil {
			return err
		}
		r.snapshots = append(r.snapshots, &s)
	case wal.StateType:
		var s raftpb.HardState
		if err := proto.Unmarshal(rec.Data, &s); err != nil {
			return err
		}
		r.end.committed = s.GetCommit()
	case wal.EntryType:
		var e raftpb.Entry
		if err := proto.Unmarshal(rec.Data, &e); err != nil {
			return err
		}
		return r.entry(&e)
	}
	return nil
}

// entry handles the next entry, which may overwrite earlier ones.
func (r *logReader) entry(e *raftpb.Entry) error {
	r.end.term, r.end.index = e.GetTerm(), e.GetIndex()
	r.changes = slices.DeleteFunc(r.changes, func(c change) bool { return c.index >= e.GetIndex() })
	if e.GetType() == raftpb.EntryConfChange {
		var c raftpb.ConfChange
		if err := proto.Unmarshal(e.Data, &c); err != nil {
			return err
		}
		r.changes = append(r.changes, change{e.GetIndex(), &c})
	}
	if at, ok := writtenAt(e.Data); ok {
		r.end.written = at
	}
	return nil
}

// finish returns what the log says at its end. As for etcd, a snapshot counts only if
// everything before it is committed according to the log.
func (r *logReader) finish() logEnd {
	end, from := r.end, uint64(0)
	end.voters = map[uint64]bool{}
	for _, s := range r.snapshots {
		if s.GetIndex() > end.committed || s.GetIndex() < from {
			continue
		}
		from = s.GetIndex()
		clear(end.voters)
		for _, id := range s.GetConfState().GetVoters() {
			end.voters[id] = true
		}
		if from > end.index {
			end.term, end.index = s.GetTerm(), from
		}
	}
	for _, c := range r.changes {
		switch {
		case c.index <= from:
		case c.GetType() == raftpb.ConfChangeAddNode:
			end.voters[c.GetNodeId()] = true
		case c.GetType() == raftpb.ConfChangeRemoveNode:
			delete(end.voters, c.GetNodeId())
		}
	}
	return end
}

// writtenAt returns when an entry was written, if the entry says so: the holders of singletons
// renew their leases about every second, and write the time into each renewal.
func writtenAt(entry []byte) (time.Time, bool) {
	if !bytes.Contains(entry, []byte("/beat")) {
		return time.Time{}, false
	}
	_, text, ok := bytes.Cut(entry, []byte(`"at":"`))
	if !ok {
		return time.Time{}, false
	}
	text, _, _ = bytes.Cut(text, []byte(`"`))
	at, err := time.Parse(time.RFC3339Nano, string(text))
	return at.UTC().Truncate(time.Second), err == nil
}
