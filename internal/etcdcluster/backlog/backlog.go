// Package backlog reads a member's past changes page by page, through a socket on its machine.
//
// It replaces a watch from an old revision. For each 1,000 revisions that such a watch delivers, etcd decodes all
// the remaining ones, and blocks writes meanwhile (syncWatchers in its storage/mvcc). A page costs only its own
// size, and is read like any range, beside the writes.
package backlog

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// A page ends at one of these limits, but has whole revisions, and two if there are two.
const (
	pageRevisions = 1000
	pageBytes     = 1 << 20
)

// answerTimeout is how long a client may take to ask for a page, and to read it.
const answerTimeout = 10 * time.Second

// Page is what a watch of all keys would deliver first: Events, or else CompactRevision.
type Page = etcdserverpb.WatchResponse

// Read returns the page that begins at the revision from. It is empty if the member has not got that far.
func Read(s *etcdserver.EtcdServer, from int64) (*Page, error) {
	end := min(from+pageRevisions, s.KV().Rev()+1)
	events, err := eventsIn(s.Backend(), from, end)
	if compacted := s.KV().FirstRev(); from < compacted { // afterwards, because a compaction may have begun meanwhile
		return &Page{CompactRevision: compacted}, nil
	}
	return &Page{Events: events}, err
}

func eventsIn(b backend.Backend, from, end int64) (events []*mvccpb.Event, _ error) {
	tx := b.ConcurrentReadTx()
	tx.RLock()
	defer tx.RUnlock()
	row := func(revision int64) []byte { return mvcc.RevToBytes(mvcc.Revision{Main: revision}, mvcc.NewRevBytes()) }
	rows, values := tx.UnsafeRange(schema.Key, row(from), row(end), 0) // this copies no value
	size, last := 0, mvcc.Revision{}
	for i, value := range values {
		at := mvcc.BytesToRev(rows[i])
		if !at.GreaterThan(last) {
			continue // the rows of etcd's write buffer come last, and may have been committed already
		}
		if size >= pageBytes && at.Main > max(last.Main, from+1) {
			break
		}
		e, err := etcddata.EventIn(rows[i], value)
		if err != nil {
			return nil, err
		}
		events, size, last = append(events, e), size+len(value), at
	}
	return events, nil
}

// Answer answers one call of Fetch.
func Answer(conn net.Conn, s *etcdserver.EtcdServer) error {
	if err := conn.SetDeadline(time.Now().Add(answerTimeout)); err != nil {
		return err
	}
	var from int64
	if err := binary.Read(conn, binary.BigEndian, &from); err != nil {
		return err
	}
	page, err := Read(s, from)
	if err != nil {
		return err
	}
	_, err = protodelim.MarshalTo(conn, page)
	return err
}

// Fetch is Read for another process than the member's, which has this state directory.
func Fetch(ctx context.Context, stateDir string, from int64) (*Page, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", etcddata.BacklogSocket(stateDir))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := binary.Write(conn, binary.BigEndian, from); err != nil {
		return nil, err
	}
	page := &Page{}
	if err := (protodelim.UnmarshalOptions{MaxSize: -1}).UnmarshalFrom(bufio.NewReader(conn), page); err != nil {
		return nil, fmt.Errorf("read the changes from revision %d: %w", from, err)
	}
	return page, nil
}
