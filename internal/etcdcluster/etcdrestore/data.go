package etcdrestore

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/snap"
	"go.etcd.io/etcd/server/v3/etcdserver/cindex"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/etcdlog"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// makeData writes the data of a new cluster's only member to dir, as they are after the first
// entry, with the contents of src.
func (p *Prepared) makeData(dir string, src Source) error {
	lg := etcdlog.New(p.cfg, etcdlog.Hooks{})
	urls, err := types.NewURLsMap(p.intent.InitialCluster())
	if err != nil {
		return err
	}
	cluster, err := membership.NewClusterFromURLsMap(lg, p.intent.Token, urls)
	if err != nil {
		return err
	}
	self := cluster.MemberByName(p.intent.Member)
	p.MemberID, p.ClusterID = wire.ID(uint64(self.ID)), wire.ID(uint64(cluster.ID()))
	snapDir, walDir := filepath.Join(dir, "snap"), filepath.Join(dir, "wal")
	if err := os.MkdirAll(snapDir, 0o700); err != nil {
		return err
	}
	file := filepath.Join(snapDir, "db")
	if err := receiveDatabase(file, src.Database, src.Trial); err != nil {
		return err
	}
	if err := checkIntegrity(file); err != nil {
		return err
	}
	was, err := etcddata.ReadDatabase(file)
	if err != nil {
		return err
	}
	if p.AuthDisabled, err = checkSettings(file); err != nil {
		return err
	}
	if src.Changes != nil {
		if err := p.advance(file, *src.Changes); err != nil {
			return err
		}
		was.Revision = src.Changes.To
	}
	p.Revision, p.Raised = was.Revision, raised(max(was.Revision, src.Seen), time.Now())
	p.generation.ClusterID = p.ClusterID
	p.generation.Ancestors = append(p.generation.Ancestors, was.Clusters()...)
	slices.Sort(p.generation.Ancestors)
	p.generation.Ancestors = slices.Compact(p.generation.Ancestors)
	p.generation.Number = 2 // preliminary; the member later finds out how many there were
	if err := p.adopt(lg, file, cluster); err != nil {
		return err
	}
	return beginLog(lg, walDir, snapDir, cluster, self)
}

// advance applies changes to the database, which must fit the quota afterwards, too.
func (p *Prepared) advance(file string, c Changes) error {
	if _, err := advance(file, c); err != nil {
		return err
	}
	return etcddata.ViewDatabase(file, func(tx *bolt.Tx) error { return checkQuota(tx.Size(), p.cfg) })
}

// receiveDatabase writes database to a new file and syncs it. A test restore must not slow down a member
// that writes to the same disk.
func receiveDatabase(file string, database io.Reader, trial bool) error {
	f, err := os.OpenFile(file, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if trial {
		_, err = io.CopyBuffer(atomicfile.NewPacedWriter(f), database, make([]byte, ReadSize))
		return errors.Join(err, f.Sync(), f.Close())
	}
	to := atomicfile.NewFastWriter(f)
	_, err = io.CopyBuffer(to, database, make([]byte, ReadSize))
	return errors.Join(err, to.Sync(), f.Close())
}

// adopt makes the database that of cluster's first member. It removes the old members, their
// alarms, downgrade and log positions. It raises the revision, and marks everything before as compacted,
// so that each watch from an old revision is told to list again. The record of the generation
// is written at the new revision.
func (p *Prepared) adopt(lg *zap.Logger, file string, cluster *membership.RaftCluster) (err error) {
	defer func() { // etcd's way of reporting what it cannot read
		if r := recover(); r != nil {
			err = damagedDatabase(fmt.Errorf("%v", r))
		}
	}()
	revision := p.Raised
	record, err := p.generation.DatabaseRecord(revision)
	if err != nil {
		return err
	}
	be := backend.NewDefaultBackend(lg.WithOptions(zap.WithFatalHook(zapcore.WriteThenPanic)), file)
	members := schema.NewMembershipBackend(lg, be)
	members.MustCreateBackendBuckets()
	if err := members.TrimMembershipFromBackend(); err != nil {
		return errors.Join(err, be.Close())
	}
	cluster.SetBackend(members)
	for _, m := range cluster.Members() {
		cluster.AddMember(m, true)
	}
	tx := be.BatchTx()
	tx.LockOutsideApply()
	tx.UnsafeDeleteBucket(schema.Alarm)
	tx.UnsafeCreateBucket(schema.Alarm)
	tx.UnsafeDelete(schema.Cluster, schema.ClusterDowngradeKeyName)
	if p.AuthDisabled {
		tx.UnsafeDelete(schema.Auth, schema.AuthEnabledKeyName)
	}
	tx.UnsafePut(schema.Key, rowOf(mvcc.Revision{Main: revision}), record)
	mvcc.UnsafeSetScheduledCompact(tx, revision)
	tx.Unlock()
	cindex.UpdateConsistentIndexForce(tx, etcddata.FirstIndex, etcddata.FirstTerm)
	be.ForceCommit()
	return be.Close()
}

// beginLog writes the log and the Raft snapshot of a cluster that self has founded.
func beginLog(lg *zap.Logger, walDir, snapDir string, cluster *membership.RaftCluster, self *membership.Member) error {
	id := uint64(self.ID)
	identity, err := proto.Marshal(&etcdserverpb.Metadata{NodeID: new(id), ClusterID: new(uint64(cluster.ID()))})
	if err != nil {
		return err
	}
	memberText, err := json.Marshal(self)
	if err != nil {
		return err
	}
	joins, err := proto.Marshal(&raftpb.ConfChange{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: new(id), Context: memberText})
	if err != nil {
		return err
	}
	log, err := wal.Create(lg, walDir, identity)
	if err != nil {
		return err
	}
	defer log.Close()
	entry := &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Term: new(etcddata.FirstTerm), Index: new(etcddata.FirstIndex), Data: joins}
	if err := log.Save(&raftpb.HardState{Term: new(etcddata.FirstTerm), Vote: new(id), Commit: new(etcddata.FirstIndex)}, []*raftpb.Entry{entry}); err != nil {
		return err
	}
	voters := &raftpb.ConfState{Voters: []uint64{id}}
	err = snap.New(lg, snapDir).SaveSnap(&raftpb.Snapshot{
		Data:     etcdserver.GetMembershipInfoInV2Format(lg, cluster),
		Metadata: &raftpb.SnapshotMetadata{Index: new(etcddata.FirstIndex), Term: new(etcddata.FirstTerm), ConfState: voters},
	})
	if err != nil {
		return err
	}
	return log.SaveSnapshot(&walpb.Snapshot{Index: new(etcddata.FirstIndex), Term: new(etcddata.FirstTerm), ConfState: voters})
}

// StripHash returns a reader for the database in a snapshot of etcd, whose last 32 bytes are a hash
// of the rest. If the hash is wrong, the last read fails. A database from a data directory has no
// hash, and is returned as it is.
func StripHash(snapshot io.Reader) io.Reader {
	return &hashStripper{r: bufio.NewReaderSize(snapshot, ReadSize+sha256.Size), hash: sha256.New()}
}

// StripHashUnchecked is like StripHash, but does not check the hash. That would only take time if
// the hash was right when the snapshot was stored, and snapshot fails at the end unless a checksum
// of its own shows that it is unchanged.
func StripHashUnchecked(snapshot io.Reader) io.Reader {
	return &hashStripper{r: bufio.NewReaderSize(snapshot, ReadSize+sha256.Size)}
}

// ReadSize is how many bytes StripHash reads at a time. A pipe's writer should write as many at a
// time, so that both work at the same time.
const ReadSize = 256 << 10

// pageSize divides the size of a database, but not that of one with a hash.
const pageSize = 512

type hashStripper struct {
	r    *bufio.Reader
	hash hash.Hash // nil: it is not checked
	n    int64     // returned so far
}

// Read keeps the last 32 bytes in the buffer, until it knows whether these are the hash.
func (p *hashStripper) Read(out []byte) (int, error) {
	if len(out) == 0 {
		return 0, nil
	}
	ready := p.r.Buffered() - sha256.Size
	if ready <= 0 {
		rest, err := p.r.Peek(sha256.Size + 1)
		if err != nil {
			return p.finish(out, rest, err)
		}
		ready = p.r.Buffered() - sha256.Size
	}
	n, err := p.r.Read(out[:min(len(out), ready)])
	if p.hash != nil {
		p.hash.Write(out[:n])
	}
	p.n += int64(n)
	return n, err
}

// finish decides at the end of the input whether rest, which is all that is left, is the hash.
func (p *hashStripper) finish(out, rest []byte, err error) (int, error) {
	if err != io.EOF { //nolint:errorlint // an error that wraps it is not the end
		return 0, err
	}
	switch size := p.n + int64(len(rest)); {
	case size%pageSize == 0: // no hash; Read may be called again until all of it is returned
		n, err := p.r.Read(out)
		p.n += int64(n)
		return n, err
	case size%pageSize != sha256.Size || len(rest) < sha256.Size:
		return 0, fmt.Errorf("not an etcd snapshot, or one that is cut off after %d bytes", size)
	}
	if p.hash != nil {
		if got := p.hash.Sum(nil); !bytes.Equal(got, rest) {
			return 0, fmt.Errorf("the snapshot is damaged: its hash is %x, and it says %x", got, rest)
		}
	}
	return 0, io.EOF
}
