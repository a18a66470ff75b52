package etcdrestore

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// Changes are the revisions that follow a database.
type Changes struct {
	// After is the revision that they follow. The database may have a few later ones, which are dropped.
	After int64
	// To is the last of them.
	To int64
	// Read calls apply with the events of each revision, and the TTLs of their leases. last has the events of
	// the revision After according to the database; nil: they were compacted.
	Read func(last []*mvccpb.Event, apply func(events []*mvccpb.Event, ttls map[int64]int64) error) error
}

// ErrMisfit is returned, wrapped, if changes were not made to the data that they are applied to.
var ErrMisfit = errors.New("the changes do not continue this backup")

const (
	// A transaction ends after this many rows or bytes, since bolt keeps it in memory.
	batchRows  = 10_000
	batchBytes = 8 << 20
	// unknownTTL is for a lease that had ended before its TTL could be recorded, in seconds.
	unknownTTL = 60
)

// Advance applies changes to the database in file, and returns how many keys it then has. It writes the rows
// that etcd wrote, so revisions and versions stay the same, and no lease can expire meanwhile. It keeps only
// each key's last row, so neither the file nor the memory grows with the number of changes. After an error the
// file is useless.
func Advance(file string, c Changes) (keys int64, err error) {
	if err := checkIntegrity(file); err != nil {
		return 0, err
	}
	return advance(file, c)
}

func advance(file string, c Changes) (keys int64, err error) {
	if _, err := etcddata.ReadDatabase(file); err != nil {
		return 0, err
	}
	db, err := bolt.Open(file, 0o600, &bolt.Options{NoSync: true, NoGrowSync: true, NoFreelistSync: true, FreelistType: bolt.FreelistMapType})
	if err != nil {
		return 0, err
	}
	a := &advancer{db: db, live: map[keyHash]lastRow{}}
	defer func() {
		if a.tx != nil {
			_ = a.tx.Rollback() // it has ended, unless there is an error already
		}
		err = errors.Join(err, db.Close())
	}()
	if err := a.begin(); err != nil {
		return 0, err
	}
	// A compaction has removed what would be needed to go back behind it.
	compacted := a.compacted()
	if compacted > c.To {
		return 0, fmt.Errorf("the backup was compacted at revision %d while it was made: use that revision, or an older backup", compacted)
	}
	a.revision = max(c.After, compacted)
	last, err := a.index()
	if err != nil {
		return 0, err
	}
	if compacted >= c.After {
		last = nil
	}
	if err := c.Read(last, a.apply); err != nil {
		return 0, err
	}
	if a.revision != c.To {
		return 0, fmt.Errorf("the changes end at revision %d, and not at %d", a.revision, c.To)
	}
	return int64(len(a.live)), a.finish()
}

// advancer is a database while changes are applied to it.
type advancer struct {
	db          *bolt.DB
	tx          *bolt.Tx
	rows        *bolt.Bucket
	count, size int // of the rows in tx

	revision   int64
	live       map[keyHash]lastRow
	tombstones [][]byte // the rows of revision's deletions, which show that the database has reached it
}

type keyHash [16]byte

func hashOf(key []byte) keyHash {
	sum := sha256.Sum256(key)
	return keyHash(sum[:])
}

// lastRow is where a key was last written, and what that says about it.
type lastRow struct {
	row                         mvcc.Revision
	created, number, lease, ttl int64
}

func rowOf(r mvcc.Revision) []byte { return mvcc.RevToBytes(r, mvcc.NewRevBytes()) }

func (a *advancer) begin() (err error) {
	if a.tx, err = a.db.Begin(true); err != nil {
		return err
	}
	a.rows, a.count, a.size = a.tx.Bucket(schema.Key.Name()), 0, 0
	a.rows.FillPercent = 0.9 // as in etcd: rows are only appended
	return nil
}

// commit syncs each batch: a member on the same disk would otherwise wait for all of them at once.
func (a *advancer) commit() error {
	if err := a.tx.Commit(); err != nil {
		return err
	}
	return a.db.Sync()
}

func (a *advancer) next() error {
	if err := a.commit(); err != nil {
		return err
	}
	return a.begin()
}

// compacted returns the revision of the last compaction that has begun.
func (a *advancer) compacted() (revision int64) {
	for _, name := range [][]byte{schema.ScheduledCompactKeyName, schema.FinishedCompactKeyName} {
		if v := etcddata.Value(a.tx, schema.Meta, name); len(v) >= 8 {
			revision = max(revision, int64(binary.BigEndian.Uint64(v)))
		}
	}
	return revision
}

// index finds each key's last row up to a.revision, removes all others, and returns that revision's events.
func (a *advancer) index() (last []*mvccpb.Event, err error) {
	for from := rowOf(mvcc.Revision{}); from != nil; {
		var obsolete [][]byte
		cursor := a.rows.Cursor()
		row, value := cursor.Seek(from)
		for ; row != nil && len(obsolete) < batchRows/10; row, value = cursor.Next() { // each may be on a page of its own
			at, e := mvcc.BytesToRev(row), &mvccpb.Event{Kv: &mvccpb.KeyValue{}}
			if at.Main > a.revision {
				obsolete = append(obsolete, append([]byte(nil), row...))
				continue
			}
			if err := proto.Unmarshal(value, e.Kv); err != nil {
				return nil, damagedDatabase(err)
			}
			if mvcc.IsTombstone(row) {
				e.Type, e.Kv.ModRevision = mvccpb.Event_DELETE, at.Main
				if at.Main == a.revision {
					a.tombstones = append(a.tombstones, append([]byte(nil), row...))
				} else {
					obsolete = append(obsolete, append([]byte(nil), row...))
				}
			}
			if was, existed := a.note(e, at, 0); existed {
				obsolete = append(obsolete, rowOf(was.row))
			}
			if at.Main == a.revision {
				last = append(last, e)
			}
		}
		from = append([]byte(nil), row...)
		if err := a.remove(obsolete...); err != nil {
			return nil, err
		}
		if err := a.next(); err != nil {
			return nil, err
		}
	}
	return last, nil
}

// note updates a.live, and returns what it had for the key before.
func (a *advancer) note(e *mvccpb.Event, row mvcc.Revision, ttl int64) (was lastRow, existed bool) {
	key := hashOf(e.Kv.Key)
	was, existed = a.live[key]
	if e.Type == mvccpb.Event_DELETE {
		delete(a.live, key)
	} else {
		a.live[key] = lastRow{row, e.Kv.CreateRevision, e.Kv.Version, e.Kv.Lease, ttl}
	}
	return was, existed
}

func (a *advancer) remove(rows ...[]byte) error {
	for _, row := range rows {
		a.size += len(a.rows.Get(row))
		if err := a.rows.Delete(row); err != nil {
			return err
		}
	}
	return nil
}

// apply writes one revision. Each event must be the next one in the life of its key.
func (a *advancer) apply(events []*mvccpb.Event, ttls map[int64]int64) error {
	switch revision := events[0].Kv.ModRevision; {
	case revision <= a.revision:
		return nil
	case revision != a.revision+1:
		return fmt.Errorf("%w: revision %d follows %d", ErrMisfit, revision, a.revision)
	}
	if err := a.remove(a.tombstones...); err != nil {
		return err
	}
	a.revision, a.tombstones = a.revision+1, nil
	for i, e := range events {
		at := mvcc.Revision{Main: a.revision, Sub: int64(i)}
		row, kv := rowOf(at), e.Kv
		was, existed := a.note(e, at, ttls[kv.Lease])
		fits := kv.Version == was.number+1 && kv.CreateRevision == cmp.Or(was.created, a.revision)
		if e.Type == mvccpb.Event_DELETE {
			row, kv, fits = append(row, 't'), &mvccpb.KeyValue{Key: kv.Key}, existed
			a.tombstones = append(a.tombstones, row)
		}
		if !fits {
			return fmt.Errorf("%w: at revision %d, %.200q has another history", ErrMisfit, a.revision, kv.Key)
		}
		value, err := proto.Marshal(kv)
		if err == nil && existed {
			err = a.remove(rowOf(was.row))
		}
		if err := errors.Join(err, a.rows.Put(row, value)); err != nil {
			return err
		}
		a.count, a.size = a.count+1, a.size+len(value)
	}
	if a.count < batchRows && a.size < batchBytes {
		return nil
	}
	return a.next()
}

// finish grants the leases that began after the database was saved, without which their keys would never
// expire. It marks the history as compacted, since it is gone.
func (a *advancer) finish() error {
	leases, err := a.tx.CreateBucketIfNotExists(schema.Lease.Name())
	if err != nil {
		return err
	}
	ttls := map[int64]int64{}
	for _, v := range a.live {
		if v.lease != 0 {
			ttls[v.lease] = max(ttls[v.lease], v.ttl)
		}
	}
	for lease, ttl := range ttls {
		id := binary.BigEndian.AppendUint64(nil, uint64(lease))
		if leases.Get(id) != nil {
			continue
		}
		value, err := proto.Marshal(&leasepb.Lease{ID: lease, TTL: cmp.Or(ttl, unknownTTL)})
		if err := errors.Join(err, leases.Put(id, value)); err != nil {
			return err
		}
	}
	meta, err := a.tx.CreateBucketIfNotExists(schema.Meta.Name())
	if err != nil {
		return err
	}
	if err := meta.Put(schema.ScheduledCompactKeyName, rowOf(mvcc.Revision{Main: a.revision})); err != nil {
		return err
	}
	return a.commit()
}
