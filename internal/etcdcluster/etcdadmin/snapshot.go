package etcdadmin

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube/eviction"
)

// Snapshot describes a saved snapshot.
type Snapshot struct {
	File     string `json:"file"`
	Size     int64  `json:"sizeBytes"`
	SHA256   string `json:"sha256"`   // of the database; also at the end of the file
	Revision int64  `json:"revision"` // the latest in it
	Keys     int    `json:"keys"`     // the number of revisions of keys in it, including old ones
	Member   string `json:"member"`   // the member with the data
	Cluster  string `json:"clusterID"`
	Version  string `json:"version"` // of etcd

	whole string // like SHA256, but of the whole file
}

// SnapshotTimeout is how long a snapshot may take, even one that is slow on purpose.
const SnapshotTimeout = 30 * time.Minute

// Save writes a snapshot of the cluster's data to file, with mode 0600 and in the format of
// etcd's own tools. The file appears only when it is complete: its hash is right, and its
// database can be opened and has revisions. The source is a follower, to spare the leader.
// progress, if not nil, is called with the number of bytes so far, and in total if that is
// known. Save returns fs.ErrExist if file exists.
func (a *Admin) Save(ctx context.Context, file string, progress func(done, total int64)) (Snapshot, error) {
	m, err := a.PlanSave(ctx, file)
	if err != nil {
		return Snapshot{}, err
	}
	s := Snapshot{File: file, Member: nameOf(m), Cluster: m.ClusterID, Version: m.Version}
	tmp, err := os.CreateTemp(filepath.Dir(file), "."+filepath.Base(file)+".tmp-*") // 0600
	if err != nil {
		return s, fmt.Errorf("save a snapshot: %w", err)
	}
	defer os.Remove(tmp.Name()) // has no effect after the link
	defer tmp.Close()
	into := func(size int64) (io.Writer, error) {
		dir := filepath.Dir(file)
		return atomicfile.NewPacedWriter(tmp),
			etcddata.CheckFreeSpace(size+eviction.Reserve(dir), dir, "; on a node, the kubelet's eviction threshold must stay free")
	}
	if err := a.fetch(ctx, m, &s, into, progress); err != nil {
		return s, fmt.Errorf("save a snapshot of %s: %w", s.Member, err)
	}
	if err := errors.Join(tmp.Sync(), tmp.Close()); err != nil {
		return s, fmt.Errorf("save a snapshot: %w", err)
	}
	if err := s.check(tmp.Name()); err != nil {
		return s, fmt.Errorf("the snapshot of %s is incomplete: %w", s.Member, err)
	}
	// A rename would replace a file that was created meanwhile.
	if err := os.Link(tmp.Name(), file); err != nil {
		return s, fmt.Errorf("save a snapshot: %w", err)
	}
	if err := atomicfile.SyncDir(filepath.Dir(file)); err != nil {
		return s, fmt.Errorf("save a snapshot: %w", err)
	}
	return s, nil
}

// snapshotLag is how many entries a member may be behind the most advanced one and still count
// as up to date. It is only moments.
const snapshotLag = 1000

// snapshotSource returns the voter for a snapshot: a healthy follower, to spare the leader, or
// else the leader. Among several followers it prefers this machine's own, which is the one with
// the ID own. Without a quorum any voter that answers is better than no snapshot, and the most
// advanced one is best. A member with damaged data is the last resort.
func snapshotSource(ms []MemberStatus, own string) (MemberStatus, error) {
	const healthyFollower = 3
	var furthest uint64
	for _, m := range ms {
		furthest = max(furthest, m.Applied)
	}
	rank := func(m MemberStatus) int {
		switch {
		case m.isCorrupt():
			return 0
		case m.Role == Leader:
			return 2
		case m.LeaderID != "" && m.Applied+snapshotLag >= furthest:
			return healthyFollower
		}
		return 1
	}
	better := func(m, than MemberStatus) bool {
		eitherIsOwn := m.IDText == own || than.IDText == own
		switch a, b := rank(m), rank(than); {
		case a != b:
			return a > b
		case a == healthyFollower && own != "" && eitherIsOwn:
			return m.IDText == own
		}
		return m.Applied > than.Applied
	}
	var best MemberStatus
	for _, m := range ms {
		if !m.Reachable || m.ID == 0 || m.Role == Learner {
			continue
		}
		if best.ID == 0 || better(m, best) {
			best = m
		}
	}
	if best.ID == 0 {
		return best, fmt.Errorf("%w: no voter to take a snapshot of", ErrUnreachable)
	}
	return best, nil
}

// receive writes a member's snapshot to the writer that begin returns, and checks the hash at
// its end. begin is called with the size.
func (s *Snapshot) receive(ctx context.Context, conn *grpc.ClientConn, begin func(size int64) (io.Writer, error), progress func(done, total int64)) error {
	stream, err := etcdserverpb.NewMaintenanceClient(conn).Snapshot(ctx, &etcdserverpb.SnapshotRequest{})
	if err != nil {
		return plainError(err)
	}
	h := &trailedHash{hash: sha256.New()}
	var w io.Writer
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return plainError(err)
		}
		blob := resp.GetBlob()
		if w == nil {
			// RemainingBytes does not include the hash, which follows the database.
			if w, err = begin(int64(len(blob)) + int64(resp.GetRemainingBytes()) + sha256.Size); err != nil {
				return err
			}
		}
		h.write(blob)
		if _, err := w.Write(blob); err != nil {
			return err
		}
		s.Size += int64(len(blob))
		if progress != nil {
			progress(s.Size, s.Size+int64(resp.GetRemainingBytes()))
		}
	}
	s.SHA256 = hex.EncodeToString(h.hash.Sum(nil))
	if err := h.check(); err != nil {
		return err
	}
	h.hash.Write(h.last)
	s.whole = hex.EncodeToString(h.hash.Sum(nil))
	return nil
}

// trailedHash hashes everything except the last sha256.Size bytes, which are the expected hash.
type trailedHash struct {
	hash hash.Hash
	last []byte
}

func (t *trailedHash) write(p []byte) {
	if n := len(p) - sha256.Size; n >= 0 { // the usual case, without copying
		t.hash.Write(t.last)
		t.hash.Write(p[:n])
		t.last = append(t.last[:0], p[n:]...)
		return
	}
	t.last = append(t.last, p...)
	if n := len(t.last) - sha256.Size; n > 0 {
		t.hash.Write(t.last[:n])
		t.last = append(t.last[:0], t.last[n:]...)
	}
}

func (t *trailedHash) check() error {
	switch sum := t.hash.Sum(nil); {
	case len(t.last) < sha256.Size:
		return fmt.Errorf("it ended after %d bytes", len(t.last))
	case !bytes.Equal(sum, t.last):
		return fmt.Errorf("its hash is %x, sent was %x", sum, t.last)
	}
	return nil
}

// check opens the database and counts its revisions.
func (s *Snapshot) check(path string) error {
	revision, err := etcddata.LastRevision(path)
	if err != nil {
		return err
	}
	s.Revision = revision
	return etcddata.ViewDatabase(path, func(tx *bolt.Tx) error {
		s.Keys = tx.Bucket(schema.Key.Name()).Stats().KeyN
		return nil
	})
}
