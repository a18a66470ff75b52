package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/etcdrecord"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/connect"
)

// Key is the record's key in etcd.
const Key = layout.KeyUpgrade

// ErrNone is returned if there has never been an upgrade.
var ErrNone = errors.New("there is no upgrade")

// callTimeout limits each call to etcd.
const callTimeout = 5 * time.Second

// Store keeps the record in etcd. An unfinished one from before a restore or a recovery is returned as paused.
type Store struct{ Client *clientv3.Client }

// Connect loads the configuration of the master in l, and connects to its cluster's etcd. The caller
// closes the Store.
func Connect(l layout.Layout) (*config.Cluster, Store, error) {
	cluster, client, err := connect.Cluster(l)
	return cluster, Store{client}, err
}

// Close closes the client.
func (s Store) Close() { _ = s.Client.Close() }

func (s Store) key() etcdrecord.Key[Record] {
	return etcdrecord.Key[Record]{KV: s.Client, Name: Key, What: "the upgrade", Timeout: callTimeout, Decode: decode}
}

// decode refuses a record that this release could not carry out.
func decode(value []byte) (r Record, err error) {
	if err := json.Unmarshal(value, &r); err != nil {
		return r, fmt.Errorf("read the upgrade from etcd: %w", err)
	}
	if r.Format < format || r.Format > formatEmulation {
		return r, fmt.Errorf("read the upgrade from etcd: it has format %d, and this hactl knows %d to %d", r.Format, format, formatEmulation)
	}
	return r, nil
}

// Read returns the record, or ErrNone.
func (s Store) Read(ctx context.Context) (Record, error) { return s.read(ctx) }

// Peek is Read without a quorum: the record may be slightly out of date.
func (s Store) Peek(ctx context.Context) (Record, error) {
	return s.read(ctx, clientv3.WithSerializable())
}

func (s Store) read(ctx context.Context, opts ...clientv3.OpOption) (Record, error) {
	e, err := s.key().Get(ctx, opts...)
	if err == nil && e.Revision == 0 {
		err = ErrNone
	}
	if err == nil {
		err = s.pauseIfRestored(ctx, &e.Value, e.Revision, opts...)
	}
	return e.Value, err
}

// pauseIfRestored pauses r, which was written at revision, if a new generation of the cluster has begun since.
// Nobody has asked that one to upgrade. The masters' disks may be older or newer than r, so their versions
// become unknown: whether the user continues or rolls back, every part is done.
func (s Store) pauseIfRestored(ctx context.Context, r *Record, revision int64, opts ...clientv3.OpOption) error {
	if !r.UnderWay() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	later, err := s.Client.Get(ctx, layout.KeyGenerations, append(opts, clientv3.WithPrefix(), clientv3.WithMinCreateRev(revision+1))...)
	if err != nil {
		return fmt.Errorf("read the upgrade from etcd: %w", err)
	}
	if len(later.Kvs) == 0 {
		return nil
	}
	var g etcddata.Generation
	_ = json.Unmarshal(later.Kvs[0].Value, &g) // it only says why and when
	r.Doing, r.Paused = nil, &Pause{By: "a restore", At: g.Began}
	if g.Cause == etcddata.Recovering {
		r.Paused.By = "a recovery"
	}
	for i, m := range r.Masters {
		r.Masters[i] = Master{Name: m.Name}
	}
	return nil
}

// SavePause writes down the pause that Read shows for an upgrade from before a restore. Older releases only see a
// pause that is written.
func (s Store) SavePause(ctx context.Context) error {
	_, err := s.key().Update(ctx, func(r *Record, revision int64) error { return s.pauseIfRestored(ctx, r, revision) })
	return err
}

// Change calls change to modify the record, writes the result to etcd, and returns it. If somebody
// else has written the record meanwhile, it starts again with the new one. If there is no record,
// change gets a zero one. If change returns an error, nothing is written.
func (s Store) Change(ctx context.Context, change func(*Record) error) (Record, error) {
	return s.key().Update(ctx, func(r *Record, revision int64) error {
		if err := s.pauseIfRestored(ctx, r, revision); err != nil {
			return err
		}
		return change(r)
	})
}
