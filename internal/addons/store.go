package addons

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// The prefixes of an add-on's keys.
const (
	keyWanted    = layout.KeyAddonsWanted
	keyObjects   = layout.KeyAddons + "objects/"
	keyInventory = layout.KeyAddons + "inventory/"
	keyStatus    = layout.KeyAddons + "status/"
)

// Store reads and changes the add-ons of a cluster.
type Store struct {
	client *clientv3.Client
	keys   [][]byte // the gossip keys; the first is in use
	sealer *pki.Sealer
	guards []clientv3.Cmp // each write depends on them
}

// NewStore returns a Store. The gossip key encrypts add-ons that have Secrets. The caller closes the
// client.
func NewStore(client *clientv3.Client, gossipKey []byte) (*Store, error) {
	sealer, err := pki.NewSealer(gossipKey, "add-ons in etcd", keyObjects)
	if err != nil {
		return nil, err
	}
	return &Store{client: client, keys: slices.Collect(slices.Chunk(gossipKey, 32)), sealer: sealer}, nil
}

// While returns a Store whose Update returns ErrChanged once key is no longer at that revision.
func (s *Store) While(key string, revision int64) *Store {
	guarded := *s
	guarded.guards = append(slices.Clone(s.guards), at(key, revision))
	return &guarded
}

func at(key string, revision int64) clientv3.Cmp {
	return clientv3.Compare(clientv3.ModRevision(key), "=", revision)
}

// List returns all add-ons, by name, without reading their objects. With clientv3.WithSerializable it
// needs no quorum.
func List(ctx context.Context, kv clientv3.KV, opts ...clientv3.OpOption) ([]Addon, error) {
	opts = append(slices.Clone(opts), clientv3.WithPrefix())
	resp, err := kv.Txn(ctx).Then(clientv3.OpGet(keyWanted, opts...), clientv3.OpGet(keyStatus, opts...)).Commit()
	if err != nil {
		return nil, fmt.Errorf("read the add-ons from etcd: %w", err)
	}
	statuses := map[string][]byte{}
	for _, kv := range resp.Responses[1].GetResponseRange().GetKvs() {
		statuses[strings.TrimPrefix(string(kv.Key), keyStatus)] = kv.Value
	}
	var all []Addon
	for _, kv := range resp.Responses[0].GetResponseRange().GetKvs() {
		var a Addon
		if a.Record, a.Err = decodeRecord(kv); a.Err != nil {
			a.Status = Status{Generation: a.Generation, State: Failed, Message: a.Err.Error()}
		} else if json.Unmarshal(statuses[a.Name], &a.Status) != nil || a.Status.Generation != a.Generation {
			a.Status = Status{State: Pending, Since: a.Changed}
		}
		all = append(all, a)
	}
	return all, nil
}

// List returns all add-ons, by name.
func (s *Store) List(ctx context.Context) ([]Addon, error) { return List(ctx, s.client) }

// Get returns one add-on, or ErrNotFound.
func (s *Store) Get(ctx context.Context, name string) (Addon, error) {
	all, err := s.List(ctx)
	if err != nil {
		return Addon{}, err
	}
	if i := slices.IndexFunc(all, func(a Addon) bool { return a.Name == name }); i >= 0 {
		return all[i], nil
	}
	return Addon{}, fmt.Errorf("%w: %q", ErrNotFound, name)
}

func decodeRecord(kv *mvccpb.KeyValue) (Record, error) {
	var r Record
	err := json.Unmarshal(kv.Value, &r)
	r.Name, r.revision = strings.TrimPrefix(string(kv.Key), keyWanted), kv.ModRevision
	switch {
	case r.Format > lastFormat:
		return r, fmt.Errorf("add-on %s was %w, %s: use that version", r.Name, ErrNewer, r.Hactl)
	case err != nil || r.Format < firstFormat || r.Check() != nil:
		return r, fmt.Errorf("the record of add-on %s is %w: apply it again, or remove it", r.Name, ErrUnreadable)
	}
	return r, nil
}

// Objects returns the objects of a record that this Store has returned, or ErrChanged if it has changed
// since.
func (s *Store) Objects(ctx context.Context, r Record) ([]*unstructured.Unstructured, error) {
	resp, err := s.client.Txn(ctx).If(at(keyWanted+r.Name, r.revision)).Then(clientv3.OpGet(keyObjects + r.Name)).Commit()
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the objects of add-on %s from etcd: %w", r.Name, err)
	case !resp.Succeeded:
		return nil, ErrChanged
	}
	var value []byte
	for _, kv := range resp.Responses[0].GetResponseRange().GetKvs() {
		value = kv.Value
	}
	objects, text, err := unpack(value, s.sealer)
	signed := func(key []byte) bool { return digest(key, text, objects) == r.Digest }
	genuine := err == nil && len(objects) > 0 && slices.ContainsFunc(s.keys, signed)
	if err == nil && !genuine {
		err = errors.New("they are not those that were stored")
	}
	if err != nil {
		return nil, fmt.Errorf("the objects of add-on %s are %w: %w; apply it again", r.Name, ErrUnreadable, err)
	}
	return objects, nil
}

// digest identifies objects. If they are encrypted it is keyed, so that it helps nobody to guess a password.
func digest(key, text []byte, objects []*unstructured.Unstructured) string {
	h := sha256.New()
	if hasSecret(objects) {
		h = hmac.New(sha256.New, key)
	}
	h.Write(text)
	return hex.EncodeToString(h.Sum(nil)[:12])
}

// Reseal encrypts all add-ons that have Secrets with the gossip key that is in use. Their generations stay, so
// nothing is applied again. It leaves alone what it cannot read, and what changes meanwhile.
func (s *Store) Reseal(ctx context.Context) error {
	all, err := s.List(ctx)
	if err != nil {
		return err
	}
	for _, a := range all {
		objects, err := s.Objects(ctx, a.Record)
		switch {
		case a.Err != nil, errors.Is(err, ErrUnreadable), errors.Is(err, ErrChanged):
			continue
		case err != nil:
			return err
		}
		value, digest, err := s.encode(objects)
		if err != nil {
			return err
		}
		if digest == a.Digest { // it has no Secrets, or the key is the same
			continue
		}
		a.Digest = digest
		record, err := json.Marshal(a.Record)
		if err == nil {
			_, err = s.client.Txn(ctx).If(at(keyWanted+a.Name, a.revision)).
				Then(clientv3.OpPut(keyObjects+a.Name, string(value)), clientv3.OpPut(keyWanted+a.Name, string(record))).Commit()
		}
		if err != nil {
			return fmt.Errorf("write add-on %s to etcd: %w", a.Name, err)
		}
	}
	return nil
}

// Update creates or changes an add-on in one transaction, and returns its record. With nil objects it
// keeps those that are stored, and returns ErrNotFound if the add-on does not exist.
//
// change may be nil, and may be called more than once. It gets the current Spec, without what holds for
// one generation; that of a new add-on is enabled and Managed. If nothing changes, nothing is written,
// and the generation stays.
func (s *Store) Update(ctx context.Context, name string, objects []*unstructured.Unstructured, change func(*Spec) error) (Record, error) {
	if err := CheckName(name); err != nil {
		return Record{}, err
	}
	value, digest, err := s.encode(objects)
	if err != nil {
		return Record{}, err
	}
	for {
		all, err := s.List(ctx)
		if err != nil {
			return Record{}, err
		}
		old, err := current(all, name, objects != nil)
		if err != nil {
			return Record{}, err
		}
		r := old
		r.Prune, r.Adopt, r.Recreate, r.Consent, r.SparesClaims = PruneSafe, false, false, nil, false
		if change != nil {
			if err := change(&r.Spec); err != nil {
				return Record{}, err
			}
		}
		if err := r.Check(); err != nil {
			return Record{}, err
		}
		var writes []clientv3.Op
		stored := objects != nil && digest == old.Digest && s.readable(ctx, old)
		if objects != nil && !stored {
			r.Objects, r.Digest = len(objects), digest
			writes = append(writes, clientv3.OpPut(keyObjects+name, string(value)))
		}
		if reflect.DeepEqual(r, old) && writes == nil && old.Format == r.format() {
			return old, nil
		}
		if r, err = s.write(ctx, r, all, writes); !errors.Is(err, errRaced) {
			return r, err
		}
	}
}

func (s *Store) readable(ctx context.Context, r Record) bool {
	_, err := s.Objects(ctx, r)
	return !errors.Is(err, ErrUnreadable)
}

func (s *Store) encode(objects []*unstructured.Unstructured) (value []byte, sum string, err error) {
	if objects == nil {
		return nil, "", nil
	}
	text, value, err := pack(objects)
	if err == nil && hasSecret(objects) {
		value, err = s.sealer.Seal(value)
	}
	return value, digest(s.keys[0], text, objects), err
}

// current returns the record that an update begins with. One that brings objects may create the add-on.
// A damaged record is replaced by one without a digest, which can be removed but not applied.
func current(all []Addon, name string, hasObjects bool) (Record, error) {
	fresh := Record{Name: name, Spec: Spec{Enabled: true, Policy: Managed}}
	i := slices.IndexFunc(all, func(a Addon) bool { return a.Name == name })
	switch {
	case i >= 0 && errors.Is(all[i].Err, ErrUnreadable):
		fresh.Generation, fresh.revision = all[i].Generation, all[i].revision
		return fresh, nil
	case i >= 0:
		return all[i].Record, all[i].Err
	case !hasObjects:
		return Record{}, fmt.Errorf("%w: %q", ErrNotFound, name)
	case len(all) >= MaxAddons:
		return Record{}, fmt.Errorf("%w: the cluster has %d add-ons, which is the limit: merge or remove some", ErrInvalid, len(all))
	}
	return fresh, nil
}

// errRaced is returned by write if another writer was first.
var errRaced = errors.New("another writer was first")

// write stores the next generation of r, which was read as one of all.
func (s *Store) write(ctx context.Context, r Record, all []Addon, writes []clientv3.Op) (Record, error) {
	r.Generation++
	r.Hactl, r.Changed, r.Format = version.Build().ID(), time.Now().UTC().Truncate(time.Second), r.format()
	value, err := json.Marshal(r)
	if err != nil {
		return Record{}, err
	}
	unchanged := []clientv3.Cmp{at(keyWanted+r.Name, r.revision)}
	if r.revision == 0 { // nobody else has created one, so that the count holds
		var newest int64
		for _, a := range all {
			newest = max(newest, a.revision)
		}
		unchanged = append(unchanged, clientv3.Compare(clientv3.CreateRevision(keyWanted), "<", newest+1).WithPrefix())
	}
	writes = append(writes, clientv3.OpPut(keyWanted+r.Name, string(value)))
	resp, err := s.client.Txn(ctx).If(s.guards...).Then(clientv3.OpTxn(unchanged, writes, nil)).Commit()
	switch {
	case err != nil:
		return Record{}, fmt.Errorf("write add-on %s to etcd: %w", r.Name, err)
	case !resp.Succeeded:
		return Record{}, ErrChanged
	case !resp.Responses[0].GetResponseTxn().GetSucceeded():
		return Record{}, errRaced
	}
	r.revision = resp.Header.Revision
	return r, nil
}
