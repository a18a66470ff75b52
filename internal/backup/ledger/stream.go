package ledger

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/etcdrecord"
	"github.com/hactl/hactl/internal/config/layout"
)

// The keys of the continuous backup. Writing them must not cause an upload.
const (
	StreamKeys    = layout.KeyBackup + "stream/"
	streamRecords = StreamKeys + "state/" // one for each master and destination
	streamLocks   = StreamKeys + "lock/"  // one for each destination, on a lease; its value names the master
)

// Stream is what one master last said about its continuous backup to one destination.
type Stream struct {
	URL     string    `json:"url"`
	Master  string    `json:"master"`
	At      time.Time `json:"at"`                // when it said so
	OwnDisk bool      `json:"ownDisk,omitempty"` // every master writes to its own directory of this name
	ID      string    `json:"id,omitempty"`      // of the backups
	// The stored chain leads from the revision Began to Revision.
	Began    int64 `json:"began,omitempty"`
	Revision int64 `json:"revision,omitempty"`
	// Safe is the time up to which everything but heartbeats can be restored, and Lag how many seconds ago that was.
	Safe time.Time `json:"safe,omitzero"`
	Lag  float64   `json:"lagSeconds,omitempty"`
	// Current is true while Lag stays within the goal. The record is written at once when that ends.
	Current bool     `json:"current,omitempty"`
	NoBase  bool     `json:"noBase,omitempty"` // the chain still lacks a full backup
	Broke   *Failure `json:"broke,omitempty"`  // when and why the master last had to begin a new chain
	Failed  *Failure `json:"failed,omitempty"`

	// Writer is the master that holds the lock for the destination now; empty: none.
	Writer string `json:"-"`
}

// Unsaved returns for how long the writes are missing in the destination, as far as s knows; false: it does not.
func (s Stream) Unsaved(now time.Time) (time.Duration, bool) {
	if s.Current && s.Writer == s.Master {
		return time.Duration(s.Lag * float64(time.Second)), true
	}
	return max(0, now.Sub(s.Safe)), !s.Safe.IsZero()
}

func (s Stream) lock() string {
	if s.OwnDisk {
		return streamLocks + s.Master + "/" + s.URL
	}
	return streamLocks + s.URL
}

// Streams is the state of the continuous backup at one revision.
type Streams struct {
	Revision int64
	ID       string // of the backups; empty: Ledger.ID has yet to create it
	All      []Stream
	locks    map[string]string
}

// Writer returns the master that holds the lock which s needs; empty: none.
func (all Streams) Writer(s Stream) string { return all.locks[s.lock()] }

// Of returns a master's record for a destination; the zero Stream if there is none.
func (all Streams) Of(master, url string) Stream {
	for _, s := range all.All {
		if s.Master == master && s.URL == url {
			return s
		}
	}
	return Stream{}
}

// Streams reads the state of the continuous backup, and with it the cluster's latest revision.
func (l *Ledger) Streams(ctx context.Context) (Streams, error) { return readStreams(ctx, l.client) }

func readStreams(ctx context.Context, client *clientv3.Client, opts ...clientv3.OpOption) (Streams, error) {
	resp, err := client.Txn(ctx).Then(
		clientv3.OpGet(idKey, opts...), clientv3.OpGet(idOfKey, opts...), clientv3.OpGet(StreamKeys, append(opts, clientv3.WithPrefix())...),
	).Commit()
	if err != nil {
		return Streams{}, fmt.Errorf("read the state of the continuous backup from etcd: %w", err)
	}
	got := func(i int) []*mvccpb.KeyValue { return resp.Responses[i].GetResponseRange().GetKvs() }
	all := Streams{Revision: resp.Header.Revision, locks: map[string]string{}}
	if id, of := got(0), got(1); len(id) > 0 && len(of) > 0 && string(of[0].Value) == strconv.FormatUint(resp.Header.ClusterId, 16) {
		all.ID = string(id[0].Value)
	}
	for _, kv := range got(2) { // the locks sort first
		var s Stream
		if strings.HasPrefix(string(kv.Key), streamLocks) {
			all.locks[string(kv.Key)] = string(kv.Value)
		} else if json.Unmarshal(kv.Value, &s) == nil && s.ID == all.ID { // a restore brings the old cluster's back
			s.Writer = all.Writer(s)
			all.All = append(all.All, s)
		}
	}
	return all, nil
}

// PutStream records s.
func (l *Ledger) PutStream(ctx context.Context, s Stream) error {
	return etcdrecord.Key[Stream]{KV: l.client, Name: streamRecords + s.Master + "/" + s.URL, What: "the state of the continuous backup"}.Put(ctx, s)
}

// LockStream makes s.Master the writer of the destination until the lease ends, unless there is one. The lock only
// saves work: two writers store the same revisions.
func (l *Ledger) LockStream(ctx context.Context, s Stream, lease clientv3.LeaseID) (bool, error) {
	free := clientv3.Compare(clientv3.CreateRevision(s.lock()), "=", 0)
	resp, err := l.client.Txn(ctx).If(free).Then(clientv3.OpPut(s.lock(), s.Master, clientv3.WithLease(lease))).Commit()
	return err == nil && resp.Succeeded, err
}

// Renew makes ID return a new id, as after a restore, unless the cluster no longer has the id old.
func (l *Ledger) Renew(ctx context.Context, old string) error {
	_, err := l.client.Txn(ctx).If(clientv3.Compare(clientv3.Value(idKey), "=", old)).Then(clientv3.OpPut(idOfKey, "")).Commit()
	return err
}
