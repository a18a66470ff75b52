package rotation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/etcdrecord"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// prefix is that of all rotations' keys in etcd.
const prefix = layout.KeyRotations

// requestTimeout limits each request to etcd.
const requestTimeout = 5 * time.Second

// ErrTakenOver is returned, wrapped, if another command has changed the spec since it was read.
var ErrTakenOver = errors.New("another command has taken over this rotation")

// Store keeps the spec of one rotation, and the masters' reports, in etcd.
type Store struct {
	client     *clientv3.Client
	spec       etcdrecord.Key[*Spec]
	reportsKey string // a prefix
}

// NewStore returns the Store for what is rotated, such as "secrets". The gossip key (32 bytes)
// encrypts the specs. The caller closes the client.
func NewStore(client *clientv3.Client, gossipKey []byte, cluster, what string) (*Store, error) {
	key := prefix + what + "/"
	s, err := pki.NewSealer(gossipKey, "rotation of cluster "+cluster, key)
	spec := etcdrecord.Key[*Spec]{
		KV: client, Name: key + "order", What: "the rotation", Timeout: requestTimeout, Encode: sealer{s}.seal, Decode: sealer{s}.open,
	}
	return &Store{client, spec, key + "masters/"}, err
}

type sealer struct{ *pki.Sealer }

func (s sealer) seal(o *Spec) ([]byte, error) {
	text, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	return s.Seal(text)
}

func (s sealer) open(value []byte) (*Spec, error) {
	o := &Spec{}
	text, err := s.Open(value)
	if err == nil {
		err = errors.Join(json.Unmarshal(text, o), o.check())
	}
	if err != nil {
		return nil, fmt.Errorf("the rotation in etcd: %w", err)
	}
	return o, nil
}

// IsSpec reports whether etcd's key has a rotation's Spec.
func IsSpec(key string) bool {
	return strings.HasPrefix(key, prefix) && strings.HasSuffix(key, "/order")
}

// IsGossipSpec reports whether etcd's key has the Spec of the rotation Gossip.
func IsGossipSpec(key string) bool { return key == prefix+Gossip+"/order" }

// OpenSpec decodes the value of a key for which IsSpec holds, without etcd.
func OpenSpec(gossipKey []byte, cluster, key string, value []byte) (*Spec, error) {
	s, err := NewStore(nil, gossipKey, cluster, path.Base(path.Dir(key)))
	if err != nil {
		return nil, err
	}
	return s.spec.Decode(value)
}

// Get returns the last spec, or nil if there never was one.
func (s *Store) Get(ctx context.Context) (*Spec, error) {
	e, err := s.spec.Get(ctx)
	return e.Value, err
}

// put replaces the spec that has the revision old (0: there is none), and returns the new
// revision. It returns ErrTakenOver if the spec has another revision.
func (s *Store) put(ctx context.Context, o Spec, old int64) (int64, error) {
	revision, err := s.spec.PutIf(ctx, s.spec.At(old), &o)
	if errors.Is(err, etcdrecord.ErrChanged) {
		return 0, ErrTakenOver
	}
	return revision, err
}

func (s *Store) reports(ctx context.Context) ([]Report, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := s.client.Get(ctx, s.reportsKey, clientv3.WithPrefix())
	if err != nil {
		return nil, fmt.Errorf("ask etcd what the masters have confirmed: %w", err)
	}
	var all []Report
	for _, kv := range resp.Kvs {
		var r Report
		if json.Unmarshal(kv.Value, &r) == nil { // an invalid report counts as missing
			all = append(all, r)
		}
	}
	return all, nil
}

func (s *Store) report(ctx context.Context, r Report) error {
	return etcdrecord.Key[Report]{KV: s.client, Name: s.reportsKey + r.Master, What: "the report", Timeout: requestTimeout}.Put(ctx, r)
}

// retryAfter is how long Follow waits after an error before it reads the spec again.
const retryAfter = 5 * time.Second

// Follow calls apply for each spec, until ctx ends, and reports the result to the command. If
// apply returns an error, Follow calls it again every few seconds; after a success, only for the
// next spec.
func (s *Store) Follow(ctx context.Context, master string, apply func(context.Context, Spec) error) {
	var last Report
	s.spec.Follow(ctx, s.client, backoff.Backoff{Base: retryAfter, Max: retryAfter, Jitter: -1}, func(o *Spec, err error) (again bool) {
		if applied := err == nil && last.Done && last.Round == o.Round; err != nil || applied {
			return err != nil
		}
		r := Report{Master: master, Round: o.Round, Done: true}
		if err := apply(ctx, *o); err != nil {
			r.Done, r.Why = false, err.Error()
		}
		if r != last && s.report(ctx, r) != nil {
			return true
		}
		last = r
		return !r.Done
	})
}
