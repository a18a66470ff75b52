package etcddata

import (
	"crypto/sha1"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"golang.org/x/mod/semver"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// ViewDatabase calls view with a read-only transaction of the database in file. It returns an
// error if the file is damaged or incomplete. bbolt does not check this: it panics on damaged
// pages, and a read beyond the file's end is a memory fault. ViewDatabase returns ErrInUse if
// another process has the database open.
func ViewDatabase(file string, view func(*bolt.Tx) error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("damaged: %v", r)
		}
	}()
	db, err := bolt.Open(file, 0o600, &bolt.Options{ReadOnly: true, Timeout: boltWait})
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("%w: another process has it open", ErrInUse)
	case err != nil:
		return err
	}
	defer db.Close()
	return db.View(func(tx *bolt.Tx) error {
		fi, err := os.Stat(file)
		if err != nil {
			return err
		}
		if fi.Size() < tx.Size() {
			return fmt.Errorf("cut off: it has %d of %d bytes", fi.Size(), tx.Size())
		}
		return view(tx)
	})
}

// ReadAllPages reads the whole database in dir, and returns an error if a page is damaged.
func ReadAllPages(dir string) error {
	return ViewDatabase(datadir.ToBackendFileName(dir), func(tx *bolt.Tx) error {
		return tx.ForEach(func(_ []byte, b *bolt.Bucket) error {
			return b.ForEach(func(_, _ []byte) error { return nil })
		})
	})
}

// Contents is what a database says about its old cluster.
type Contents struct {
	Revision int64    // the latest
	members  []uint64 // IDs of its members, ascending
	removed  []uint64 // IDs of the members that were removed
}

// ReadDatabase checks that the database in file can be opened, and returns its contents.
func ReadDatabase(file string) (c Contents, err error) {
	err = ViewDatabase(file, func(tx *bolt.Tx) error {
		b := tx.Bucket(schema.Key.Name())
		if b == nil {
			return errors.New("it has no keys, so it is not etcd's, or of before etcd 3")
		}
		c.Revision = 1 // nothing was ever written
		if last, _ := b.Cursor().Last(); len(last) >= 17 {
			c.Revision = mvcc.BytesToRev(last).Main
		}
		c.members, c.removed = idsIn(tx.Bucket(schema.Members.Name())), idsIn(tx.Bucket(schema.MembersRemoved.Name()))
		return nil
	})
	if err != nil {
		return c, fmt.Errorf("the database cannot be used: %w", err)
	}
	return c, nil
}

// LastRevision returns the latest revision in a database.
func LastRevision(file string) (int64, error) {
	c, err := ReadDatabase(file)
	return c.Revision, err
}

// idsIn returns the IDs that are keys of b.
func idsIn(b *bolt.Bucket) (ids []uint64) {
	if b == nil {
		return nil
	}
	c := b.Cursor()
	for k, _ := c.First(); k != nil; k, _ = c.Next() {
		if id, err := types.IDFromString(string(k)); err == nil {
			ids = append(ids, uint64(id))
		}
	}
	slices.Sort(ids)
	return ids
}

// Clusters returns the IDs that the cluster may have had. etcd calculates a cluster's ID from
// those of its founders, and does not write it into the database. The founder was one of its
// members, or all present members were.
func (c Contents) Clusters() []string {
	var ids []string
	if len(c.members) > 1 {
		ids = append(ids, foundedBy(c.members...))
	}
	for _, id := range append(slices.Clone(c.members), c.removed...) {
		ids = append(ids, foundedBy(id))
	}
	return ids
}

// foundedBy returns the ID that etcd gives to a cluster with these founders.
func foundedBy(members ...uint64) string {
	var b []byte
	for _, id := range members {
		b = binary.BigEndian.AppendUint64(b, id)
	}
	sum := sha1.Sum(b)
	return wire.ID(binary.BigEndian.Uint64(sum[:8]))
}

// Value returns a value of one of etcd's buckets; nil: there is none.
func Value(tx *bolt.Tx, bucket backend.Bucket, key []byte) []byte {
	if b := tx.Bucket(bucket.Name()); b != nil {
		return b.Get(key)
	}
	return nil
}

// Release returns the oldest minor release of etcd that can use the database in file, such as v3.6; empty:
// the database does not say.
func Release(file string) (release string, err error) {
	err = ViewDatabase(file, func(tx *bolt.Tx) error {
		for _, text := range [][]byte{Value(tx, schema.Meta, schema.MetaStorageVersionName), Value(tx, schema.Cluster, schema.ClusterClusterVersionKeyName)} {
			if v := semver.MajorMinor("v" + string(text)); semver.Compare(v, release) > 0 {
				release = v
			}
		}
		return nil
	})
	return release, err
}

// EventIn returns the event that has written a row of the database's keys.
func EventIn(row, value []byte) (*mvccpb.Event, error) {
	e := &mvccpb.Event{Kv: &mvccpb.KeyValue{}}
	err := proto.Unmarshal(value, e.Kv)
	if mvcc.IsTombstone(row) {
		e.Type, e.Kv.ModRevision = mvccpb.Event_DELETE, mvcc.BytesToRev(row).Main
	}
	return e, err
}
