package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
)

// Key is the record's key in etcd.
const Key = layout.KeyUpgrade

// ErrNone is returned if there has never been an upgrade.
var ErrNone = errors.New("there is no upgrade")

// callTimeout limits each call to etcd.
const callTimeout = 5 * time.Second

// Store keeps the record in etcd.
type Store struct{ Client *clientv3.Client }

// Connect loads the configuration of the master in l, and connects to its cluster's etcd. The caller
// closes the Store.
func Connect(l layout.Layout) (*config.Cluster, Store, error) {
	cluster, err := config.Load(l)
	if err != nil {
		return nil, Store{}, err
	}
	conf, err := master.EtcdTLS(l)
	if err != nil {
		return nil, Store{}, err
	}
	client, err := etcdclient.New(etcdclient.Config{Endpoints: cluster.EtcdClientURLs(), TLS: conf})
	return cluster, Store{client}, err
}

// Close closes the client.
func (s Store) Close() { _ = s.Client.Close() }

// Read returns the record, or ErrNone.
func (s Store) Read(ctx context.Context) (Record, error) {
	r, _, err := s.read(ctx)
	return r, err
}

func (s Store) read(ctx context.Context, opts ...clientv3.OpOption) (Record, int64, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := s.Client.Get(ctx, Key, opts...)
	if err != nil {
		return Record{}, 0, fmt.Errorf("read the upgrade from etcd: %w", err)
	}
	if len(resp.Kvs) == 0 {
		return Record{}, 0, ErrNone
	}
	var r Record
	if err := json.Unmarshal(resp.Kvs[0].Value, &r); err != nil {
		return r, 0, fmt.Errorf("read the upgrade from etcd: %w", err)
	}
	if r.Format < format || r.Format > formatEmulation {
		return r, 0, fmt.Errorf("read the upgrade from etcd: it has format %d, and this hactl knows %d to %d", r.Format, format, formatEmulation)
	}
	return r, resp.Kvs[0].ModRevision, nil
}

// Peek is Read without a quorum: the record may be slightly out of date.
func (s Store) Peek(ctx context.Context) (Record, error) {
	r, _, err := s.read(ctx, clientv3.WithSerializable())
	return r, err
}

// Change calls change to modify the record, writes the result to etcd, and returns it. If somebody
// else has written the record meanwhile, it starts again with the new one. If there is no record,
// change gets a zero one. If change returns an error, nothing is written.
func (s Store) Change(ctx context.Context, change func(*Record) error) (Record, error) {
	for {
		r, revision, err := s.read(ctx)
		if err != nil && !errors.Is(err, ErrNone) {
			return r, err
		}
		if err := change(&r); err != nil {
			return r, err
		}
		text, err := json.Marshal(r)
		if err != nil {
			return r, fmt.Errorf("write the upgrade to etcd: %w", err)
		}
		written, err := s.swap(ctx, revision, string(text))
		if err != nil {
			return r, fmt.Errorf("write the upgrade to etcd: %w", err)
		}
		if written {
			return r, nil
		}
	}
}

func (s Store) swap(ctx context.Context, revision int64, text string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := s.Client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(Key), "=", revision)).Then(clientv3.OpPut(Key, text)).Commit()
	if err != nil {
		return false, err
	}
	return resp.Succeeded, nil
}
