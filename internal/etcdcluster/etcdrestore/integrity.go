package etcdrestore

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// checkIntegrity returns an error unless every page and every record of the database in file can be
// read. A member's own file has no checksum, and a snapshot's only says that the copy is exact.
func checkIntegrity(file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	if fi, err := f.Stat(); err == nil && fi.Size() == 0 { // bolt would take it for a new one
		return damagedDatabase(errors.New("it is empty"))
	}
	return damagedDatabase(etcddata.ViewDatabase(file, func(tx *bolt.Tx) error {
		size := uint64(tx.DB().Info().PageSize)
		t := pageTree{file: f, size: size, used: make([]bool, uint64(tx.Size())/size)}
		if err := t.visit(uint64(tx.Cursor().Bucket().Root()), nil, nil); err != nil {
			return err
		}
		return checkRecords(tx)
	}))
}

// damagedDatabase explains err, which says why a database cannot be read; nil stays nil.
func damagedDatabase(err error) error {
	if err == nil {
		return nil
	}
	return exitcode.Errorf(exitcode.Failed, "the database is damaged and cannot be used: %w", err).
		WithHint("use another snapshot or backup, or the database of another member")
}

// pageTree checks the B+trees of a bolt file. bbolt's own check cannot do that for us: it follows
// damaged pointers in a goroutine of its own, where a panic ends the process.
type pageTree struct {
	file io.ReaderAt
	size uint64 // of a page
	used []bool // by page number
}

// bbolt's file format (its internal/common/page.go).
const (
	pageHeader   = 16 // number: 8 bytes, kind: 2, elements: 2, further pages: 4
	pageElement  = 16 // a branch's offset: 4, key size: 4, child: 8; a leaf's flags: 4, offset: 4, key size: 4, value size: 4
	bucketHeader = 16 // root page: 8, sequence: 8; if the root is 0, a leaf follows
	branchPage   = 1
	leafPage     = 2
	bucketValue  = 1
)

var hostOrder = binary.NativeEndian

// visit checks a page and those below it, whose keys must be in [from, to); nil: no limit.
func (t pageTree) visit(id uint64, from, to []byte) error {
	pages := uint64(len(t.used))
	if id < 2 || id >= pages {
		return fmt.Errorf("it refers to page %d of %d", id, pages)
	}
	page := make([]byte, t.size)
	if _, err := t.file.ReadAt(page, int64(id*t.size)); err != nil {
		return err
	}
	more := uint64(hostOrder.Uint32(page[12:]))
	if hostOrder.Uint64(page) != id || id+more >= pages {
		return fmt.Errorf("page %d, at byte %d, was overwritten", id, id*t.size)
	}
	for p := id; p <= id+more; p++ {
		if t.used[p] {
			return fmt.Errorf("page %d is used twice", p)
		}
		t.used[p] = true
	}
	page = append(page, make([]byte, more*t.size)...)
	if _, err := t.file.ReadAt(page[t.size:], int64((id+1)*t.size)); err != nil {
		return err
	}
	return t.visitElements(id, page, from, to)
}

func (t pageTree) visitElements(id uint64, page, from, to []byte) error {
	elements, ok := parsePage(page)
	if !ok {
		return fmt.Errorf("page %d, at byte %d, is malformed", id, id*t.size)
	}
	for i, e := range elements {
		next := to
		if i+1 < len(elements) {
			next = elements[i+1].key
		}
		var err error
		switch {
		case bytes.Compare(e.key, from) < 0, next != nil && bytes.Compare(e.key, next) >= 0:
			err = fmt.Errorf("the keys of page %d are out of order", id)
		case e.bucket == nil && e.child != 0:
			err = t.visit(e.child, e.key, next)
		case e.child != 0:
			err = t.visit(e.child, nil, nil)
		case e.bucket != nil:
			err = t.visitElements(id, e.bucket[bucketHeader:], nil, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

type element struct {
	key    []byte
	child  uint64 // a branch's child, or a bucket's root; 0: none
	bucket []byte // the value, if it is a bucket
}

// parsePage returns a page's elements, and whether they all lie inside it.
func parsePage(page []byte) ([]element, bool) {
	if len(page) < pageHeader {
		return nil, false
	}
	kind, count := hostOrder.Uint16(page[8:]), int(hostOrder.Uint16(page[10:]))
	hasChildren := kind == branchPage && count > 0
	if inTree := kind == leafPage || hasChildren; !inTree || pageHeader+count*pageElement > len(page) {
		return nil, false
	}
	elements := make([]element, count)
	for i := range elements {
		e, at := &elements[i], page[pageHeader+i*pageElement:]
		word := func(n int) uint64 { return uint64(hostOrder.Uint32(at[4*n:])) }
		offset, keySize, valueSize := word(1), word(2), word(3)
		if kind == branchPage {
			offset, keySize, valueSize, e.child = word(0), word(1), 0, hostOrder.Uint64(at[8:])
		}
		lacksChild := kind == branchPage && e.child == 0
		if offset == 0 || keySize == 0 || offset+keySize+valueSize > uint64(len(at)) || lacksChild {
			return nil, false
		}
		e.key = at[offset:][:keySize]
		if kind == leafPage && word(0)&bucketValue != 0 {
			if valueSize < bucketHeader {
				return nil, false
			}
			e.bucket = at[offset+keySize:][:valueSize]
			e.child = hostOrder.Uint64(e.bucket)
		}
	}
	return elements, true
}

// revisionLen is the length of a revision in the database. That of a deletion has a mark at its
// end (mvcc.BucketKeyToBytes).
const revisionLen = 17

// checkRecords decodes the records that etcd reads when it starts. It exits if it cannot.
func checkRecords(tx *bolt.Tx) error {
	for bucket, decode := range map[string]func(key, value []byte) error{
		schema.Key.String(): func(key, value []byte) error {
			var kv mvccpb.KeyValue
			if err := proto.Unmarshal(value, &kv); err != nil {
				return err
			}
			if len(key) < revisionLen || key[8] != '_' || len(kv.GetKey()) == 0 {
				return errors.New("it is no revision of a key")
			}
			return nil
		},
		schema.Lease.String():   func(_, value []byte) error { return proto.Unmarshal(value, new(leasepb.Lease)) },
		schema.Members.String(): func(_, value []byte) error { return json.Unmarshal(value, new(membership.Member)) },
	} {
		b := tx.Bucket([]byte(bucket))
		if b == nil {
			continue
		}
		err := b.ForEach(func(key, value []byte) error {
			if err := decode(key, value); err != nil {
				return fmt.Errorf("record %.20x in %q: %w", key, bucket, err)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
