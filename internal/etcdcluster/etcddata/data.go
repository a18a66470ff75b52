package etcddata

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// boltWait is how long to wait for another process's lock on the database.
const boltWait = 200 * time.Millisecond

// Identity is what a data directory says about its member. The zero value is for an empty or
// missing directory.
type Identity struct {
	WAL, DB   bool // whether there is a log, and a database; a member has both
	MemberID  uint64
	ClusterID uint64

	// From the database, or empty if that does not know it (yet):
	Name     string
	PeerURLs []string
	Others   []string // the other members' peer URLs
	Known    []string // the IDs of all present and former members
	Removed  bool     // the cluster removed this member
}

// ReadIdentity reads dir without changing anything. It returns ErrInUse if another process has the
// database open.
func ReadIdentity(dir string) (Identity, error) {
	var d Identity
	walDir, db := datadir.ToWALDir(dir), datadir.ToBackendFileName(dir)
	if _, err := os.Stat(db); err == nil {
		d.DB = true
	} else if !errors.Is(err, fs.ErrNotExist) {
		return d, err
	}
	d.WAL = wal.Exist(walDir)
	if !d.WAL {
		return d, nil
	}
	var err error
	if d.MemberID, d.ClusterID, err = walIdentity(walDir); err != nil {
		return d, fmt.Errorf("read the member's id in %s: %w", walDir, err)
	}
	if d.DB {
		if err := d.readMember(db); err != nil {
			return d, fmt.Errorf("read the member in %s: %w", db, err)
		}
	}
	return d, nil
}

// walIdentity reads the metadata at the beginning of each file of the log.
func walIdentity(dir string) (member, cluster uint64, err error) {
	files, err := logFiles(dir)
	if err != nil {
		return 0, 0, err
	}
	name := filepath.Base(files[0])
	f, err := os.Open(files[0])
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	dec := wal.NewDecoder(fileutil.NewFileReader(f))
	for {
		var rec walpb.Record
		if err := dec.Decode(&rec); err != nil {
			return 0, 0, fmt.Errorf("%s: %w", name, err)
		}
		switch rec.GetType() {
		case wal.CrcType:
			dec.UpdateCRC(rec.GetCrc())
		case wal.MetadataType:
			var m etcdserverpb.Metadata
			if err := proto.Unmarshal(rec.Data, &m); err != nil {
				return 0, 0, fmt.Errorf("%s: %w", name, err)
			}
			return m.GetNodeID(), m.GetClusterID(), nil
		default:
			return 0, 0, fmt.Errorf("%s: no identity at its beginning", name)
		}
	}
}

func (d *Identity) readMember(path string) error {
	key := []byte(wire.ID(d.MemberID))
	return ViewDatabase(path, func(tx *bolt.Tx) error {
		if b := tx.Bucket([]byte("members_removed")); b != nil {
			d.Removed = b.Get(key) != nil
			c := b.Cursor()
			for id, _ := c.First(); id != nil; id, _ = c.Next() {
				d.Known = append(d.Known, string(id))
			}
		}
		b := tx.Bucket([]byte("members"))
		if b == nil {
			return nil
		}
		return b.ForEach(func(id, text []byte) error {
			var m struct {
				Name     string   `json:"name"`
				PeerURLs []string `json:"peerURLs"`
			}
			if err := json.Unmarshal(text, &m); err != nil {
				return fmt.Errorf("member %s: %w", id, err)
			}
			d.Known = append(d.Known, string(id))
			if bytes.Equal(id, key) {
				d.Name, d.PeerURLs = m.Name, m.PeerURLs
			} else {
				d.Others = append(d.Others, m.PeerURLs...)
			}
			return nil
		})
	})
}

// RemoveDefragCopies removes what interrupted defragmentations have left in dir, whose member must not
// run. Each copy can be as large as the database, and etcd 3.7 never removes it.
func RemoveDefragCopies(dir string) error {
	snap := datadir.ToSnapDir(dir)
	entries, err := os.ReadDir(snap)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "db.tmp") {
			err = errors.Join(err, os.Remove(filepath.Join(snap, e.Name())))
		}
	}
	return err
}

// PrivateDir is the directory for sockets without authentication. Its name is short, because the
// path of a socket must not be long.
const PrivateDir = ".http"

// A backup is made on a master, usually from that master's own member. Through gRPC and TLS a
// snapshot takes several times the CPU time on both sides, while clients wait for the
// same member. So a member also sends snapshots through a socket beside its files, to anybody
// who may read these: first the size in eight bytes, then the database.

// OwnSocket returns the socket's path, in a directory that only the member's user can enter.
func OwnSocket(stateDir string) string { return filepath.Join(stateDir, PrivateDir, "db") }

// BacklogSocket is where the member hands out its past changes; see package backlog.
func BacklogSocket(stateDir string) string { return filepath.Join(stateDir, PrivateDir, "bl") }

// The restored cluster's log begins with one entry, which adds its only member.
const (
	FirstTerm  uint64 = 1
	FirstIndex uint64 = 1
)
