// Package etcdrecord keeps a typed value under one key in etcd: it reads the value, replaces it by
// compare-and-swap, and follows its changes. What a value means, and which formats are known, is up to
// the owner of the key.
package etcdrecord

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Key is a key whose value is a T.
type Key[T any] struct {
	KV      clientv3.KV
	Name    string
	What    string        // for errors, as in "read the upgrade from etcd"
	Timeout time.Duration // of each request; 0: none

	// Encode and Decode convert the value; nil: it is JSON. Their errors are returned as they are.
	Encode func(T) ([]byte, error)
	Decode func([]byte) (T, error)
}

// Entry is what etcd had under a key at one moment.
type Entry[T any] struct {
	Value    T      // zero if the key does not exist
	Revision int64  // of the key's last change; 0: it does not exist
	Cluster  uint64 // etcd's cluster ID, which a restore changes

	at int64 // etcd's revision at that moment; 0: etcd has not answered
}

// Get reads the key. Without options the read is linearizable.
func (k Key[T]) Get(ctx context.Context, opts ...clientv3.OpOption) (Entry[T], error) {
	ctx, cancel := k.limit(ctx)
	defer cancel()
	resp, err := k.KV.Get(ctx, k.Name, opts...)
	if err != nil {
		return Entry[T]{}, fmt.Errorf("read %s from etcd: %w", k.What, err)
	}
	e := Entry[T]{Cluster: resp.Header.GetClusterId(), at: resp.Header.GetRevision()}
	if len(resp.Kvs) > 0 {
		e.Revision = resp.Kvs[0].ModRevision
		e.Value, err = k.decode(resp.Kvs[0].Value)
	}
	return e, err
}

// Put writes the value, whatever the key has now.
func (k Key[T]) Put(ctx context.Context, value T) error {
	text, err := k.encode(value)
	if err != nil {
		return err
	}
	ctx, cancel := k.limit(ctx)
	defer cancel()
	if _, err := k.KV.Put(ctx, k.Name, string(text)); err != nil {
		return fmt.Errorf("write %s to etcd: %w", k.What, err)
	}
	return nil
}

// ErrChanged is returned by a conditional write whose condition does not hold. Nothing was written then. After
// an error of etcd, the write may have happened.
var ErrChanged = errors.New("it was changed in the meantime")

// At is the condition that the key was last changed at this revision; 0: that it does not exist.
func (k Key[T]) At(revision int64) clientv3.Cmp {
	return clientv3.Compare(clientv3.ModRevision(k.Name), "=", revision)
}

// PutIf writes the value if the condition holds, and returns its revision.
func (k Key[T]) PutIf(ctx context.Context, condition clientv3.Cmp, value T) (int64, error) {
	text, err := k.encode(value)
	if err != nil {
		return 0, err
	}
	return k.commit(ctx, condition, clientv3.OpPut(k.Name, string(text)))
}

// DeleteIf deletes the key if the condition holds.
func (k Key[T]) DeleteIf(ctx context.Context, condition clientv3.Cmp) error {
	_, err := k.commit(ctx, condition, clientv3.OpDelete(k.Name))
	return err
}

// Update reads the key, lets change modify the value, writes that, and returns it. If somebody else has written
// the key meanwhile, Update starts again. If change returns an error, nothing is written.
func (k Key[T]) Update(ctx context.Context, change func(value *T, revision int64) error) (T, error) {
	for {
		e, err := k.Get(ctx)
		if err == nil {
			err = change(&e.Value, e.Revision)
		}
		if err != nil {
			return e.Value, err
		}
		if _, err := k.PutIf(ctx, k.At(e.Revision), e.Value); !errors.Is(err, ErrChanged) {
			return e.Value, err
		}
	}
}

func (k Key[T]) commit(ctx context.Context, condition clientv3.Cmp, op clientv3.Op) (int64, error) {
	ctx, cancel := k.limit(ctx)
	defer cancel()
	resp, err := k.KV.Txn(ctx).If(condition).Then(op).Commit()
	switch {
	case err != nil:
		return 0, fmt.Errorf("write %s to etcd: %w", k.What, err)
	case !resp.Succeeded:
		return 0, ErrChanged
	}
	return resp.Header.GetRevision(), nil
}

func (k Key[T]) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if k.Timeout == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, k.Timeout)
}

func (k Key[T]) encode(value T) ([]byte, error) {
	if k.Encode != nil {
		return k.Encode(value)
	}
	return json.Marshal(value)
}

func (k Key[T]) decode(text []byte) (value T, err error) {
	if k.Decode != nil {
		return k.Decode(text)
	}
	if err := json.Unmarshal(text, &value); err != nil {
		return value, fmt.Errorf("read %s from etcd: %w", k.What, err)
	}
	return value, nil
}
