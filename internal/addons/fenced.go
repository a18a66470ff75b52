package addons

import (
	"context"
	"encoding/json"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config/layout"
)

// keyTerm was last changed at the revision that is the token of the applier's lease; see package etcdlock.
const keyTerm = layout.KeyAddonsLease + "term"

// Inventory lists the objects that may exist because of an add-on. Nothing else is ever pruned.
type Inventory struct {
	Objects []Ref `json:"objects"`
	Applied int64 `json:"applied"` // the last generation that was applied without errors
	// Started has, for each Job that Kubernetes deletes after its end, the generation in which it has run.
	Started map[string]int64 `json:"started,omitempty"`
}

// Inventory returns an add-on's inventory, which is empty if it has none.
func (s *Store) Inventory(ctx context.Context, name string) (Inventory, error) {
	var inv Inventory
	resp, err := s.client.Get(ctx, keyInventory+name)
	if err != nil {
		return inv, fmt.Errorf("read the inventory of add-on %s from etcd: %w", name, err)
	}
	for _, kv := range resp.Kvs {
		text, err := decompress(kv.Value)
		if err == nil {
			err = json.Unmarshal(text, &inv)
		}
		if err != nil {
			return Inventory{}, fmt.Errorf("the inventory of add-on %s is %w: %w", name, ErrUnreadable, err)
		}
	}
	return inv, nil
}

// Fenced writes what the applier records about one generation of an add-on. Its methods return
// ErrFenced once the applier's lease has ended, and ErrChanged once there is another generation.
type Fenced struct {
	client *clientv3.Client
	token  int64
	record Record
}

// Fenced returns the writer for the holder of the lease with that token.
func (s *Store) Fenced(token int64, r Record) Fenced { return Fenced{s.client, token, r} }

// Check writes nothing.
func (f Fenced) Check(ctx context.Context) error { return f.do(ctx) }

// SetInventory replaces the inventory.
func (f Fenced) SetInventory(ctx context.Context, inv Inventory) error {
	value, err := json.Marshal(inv)
	if err == nil {
		value, err = compress(value)
	}
	if err != nil {
		return err
	}
	return f.do(ctx, clientv3.OpPut(keyInventory+f.record.Name, string(value)))
}

// SetStatus replaces the status.
func (f Fenced) SetStatus(ctx context.Context, s Status) error {
	value, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return f.do(ctx, clientv3.OpPut(keyStatus+f.record.Name, string(value)))
}

// Delete deletes all keys of the add-on.
func (f Fenced) Delete(ctx context.Context) error {
	var ops []clientv3.Op
	for _, prefix := range []string{keyWanted, keyObjects, keyInventory, keyStatus} {
		ops = append(ops, clientv3.OpDelete(prefix+f.record.Name))
	}
	return f.do(ctx, ops...)
}

func (f Fenced) do(ctx context.Context, ops ...clientv3.Op) error {
	current := []clientv3.Cmp{at(keyWanted+f.record.Name, f.record.revision)}
	resp, err := f.client.Txn(ctx).If(at(keyTerm, f.token)).Then(clientv3.OpTxn(current, ops, nil)).Commit()
	switch {
	case err != nil:
		return fmt.Errorf("write the state of add-on %s to etcd: %w", f.record.Name, err)
	case !resp.Succeeded:
		return ErrFenced
	case !resp.Responses[0].GetResponseTxn().GetSucceeded():
		return ErrChanged
	}
	return nil
}
