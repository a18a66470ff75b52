package etcdrestore

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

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
	// the revision After according to the database; nil: they were compacted. It is called twice.
	Read func(last []*mvccpb.Event, apply func(events []*mvccpb.Event, ttls map[int64]int64) error) error
}

// ErrChangesMismatch is returned, wrapped, if changes were not made to the data that they are applied to.
var ErrChangesMismatch = errors.New("the changes do not continue this backup")

const (
	// batchBytes limits a transaction, which bolt keeps in memory. Each row may cost a page more.
	batchBytes = 16 << 20
	rowCost    = 4 << 10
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
	db, err := bolt.Open(file, 0o600, &bolt.Options{NoGrowSync: true, NoFreelistSync: true, FreelistType: bolt.FreelistMapType})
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
	a.base, a.to = max(c.After, compacted), c.To
	last, err := a.index()
	if err != nil {
		return 0, err
	}
	if compacted >= c.After {
		last = nil
	}
	// Most changes are overwritten by later ones. So the first pass only finds out which, and the second writes the others.
	if err := a.pass(c, last, a.check); err != nil {
		return 0, err
	}
	if err := a.sweep(); err != nil {
		return 0, err
	}
	if err := a.pass(c, last, a.write); err != nil {
		return 0, err
	}
	return int64(len(a.live)), a.finish()
}

// advancer is a database while changes are applied to it.
type advancer struct {
	db   *bolt.DB
	tx   *bolt.Tx
	rows *bolt.Bucket
	size int // of the rows that tx has written or removed

	base, to int64 // the revisions before and after the changes
	live     map[keyHash]lastRow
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
	a.rows, a.size = a.tx.Bucket(schema.Key.Name()), 0
	a.rows.FillPercent = 0.9 // as in etcd: rows are only appended
	return nil
}

// next begins another transaction once this one is large.
func (a *advancer) next() error {
	if a.size < batchBytes {
		return nil
	}
	if err := a.tx.Commit(); err != nil {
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

// eventIn returns the event that has written a row.
func eventIn(row, value []byte) (*mvccpb.Event, error) {
	e, err := etcddata.EventIn(row, value)
	return e, damagedDatabase(err)
}

// index finds each key's last row up to a.base, and returns that revision's events.
func (a *advancer) index() (last []*mvccpb.Event, err error) {
	err = a.rows.ForEach(func(row, value []byte) error {
		at := mvcc.BytesToRev(row)
		e, err := eventIn(row, value)
		if err != nil || at.Main > a.base {
			return err
		}
		a.note(e, at, 0)
		if at.Main == a.base {
			last = append(last, e)
		}
		return nil
	})
	return last, err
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

// pass calls do with each event after a.base, and with the TTL of its lease.
func (a *advancer) pass(c Changes, last []*mvccpb.Event, do func(e *mvccpb.Event, row mvcc.Revision, ttl int64) error) error {
	at := a.base
	err := c.Read(last, func(events []*mvccpb.Event, ttls map[int64]int64) error {
		switch revision := events[0].Kv.ModRevision; {
		case revision <= a.base:
			return nil
		case revision != at+1:
			return fmt.Errorf("%w: revision %d follows %d", ErrChangesMismatch, revision, at)
		}
		at++
		for i, e := range events {
			if err := do(e, mvcc.Revision{Main: at, Sub: int64(i)}, ttls[e.Kv.Lease]); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil && at != a.to {
		return fmt.Errorf("the changes end at revision %d, and not at %d", at, a.to)
	}
	return err
}

// check notes an event, which must be the next one in the life of its key.
func (a *advancer) check(e *mvccpb.Event, row mvcc.Revision, ttl int64) error {
	was, fits := a.note(e, row, ttl)
	if e.Type != mvccpb.Event_DELETE {
		fits = e.Kv.Version == was.number+1 && e.Kv.CreateRevision == cmp.Or(was.created, row.Main)
	}
	if !fits {
		return fmt.Errorf("%w: at revision %d, %.200q has another history", ErrChangesMismatch, row.Main, e.Kv.Key)
	}
	return nil
}

// stays reports whether the result has an event's row. The last deletions stay to show that their revision was reached.
func (a *advancer) stays(e *mvccpb.Event, row mvcc.Revision) bool {
	if e.Type == mvccpb.Event_DELETE {
		return row.Main == a.to
	}
	return a.live[hashOf(e.Kv.Key)].row == row
}

// sweep removes the database's own rows that do not stay.
func (a *advancer) sweep() error {
	for from := rowOf(mvcc.Revision{}); from != nil; {
		var obsolete [][]byte
		cursor := a.rows.Cursor()
		row, value := cursor.Seek(from)
		for ; row != nil && a.size < batchBytes; row, value = cursor.Next() {
			e, err := eventIn(row, value)
			if err != nil {
				return err
			}
			if at := mvcc.BytesToRev(row); at.Main > a.base || !a.stays(e, at) {
				obsolete, a.size = append(obsolete, slices.Clone(row)), a.size+len(value)+rowCost
			}
		}
		from = slices.Clone(row)
		for _, row := range obsolete {
			if err := a.rows.Delete(row); err != nil {
				return err
			}
		}
		if err := a.next(); err != nil {
			return err
		}
	}
	return nil
}

// write writes an event's row if that stays.
func (a *advancer) write(e *mvccpb.Event, at mvcc.Revision, _ int64) error {
	if !a.stays(e, at) {
		return nil
	}
	row, kv := rowOf(at), e.Kv
	if e.Type == mvccpb.Event_DELETE {
		row, kv = append(row, 't'), &mvccpb.KeyValue{Key: kv.Key}
	}
	value, err := proto.Marshal(kv)
	if err := errors.Join(err, a.rows.Put(row, value)); err != nil {
		return err
	}
	a.size += len(value) + rowCost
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
	if err := meta.Put(schema.ScheduledCompactKeyName, rowOf(mvcc.Revision{Main: a.to})); err != nil {
		return err
	}
	return a.tx.Commit()
}
