package token

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/etcdrecord"
	"github.com/hactl/hactl/internal/config/layout"
)

// Key is the spec's key in etcd.
const Key = layout.KeyToken

// ErrInvalid is returned, wrapped, by Verify for a token that was replaced or revoked.
var ErrInvalid = errors.New("the token was replaced or revoked")

// Store reads and writes the spec in etcd.
type Store struct {
	client *clientv3.Client
	key    etcdrecord.Key[Spec]
}

// New returns the Store of a cluster. The gossip key (from pki.GossipKeyFile, 32 bytes) encrypts
// the spec. The caller closes the client.
func New(client *clientv3.Client, gossipKey []byte, cluster string) (*Store, error) {
	s, err := newSealer(gossipKey, cluster)
	return &Store{client, etcdrecord.Key[Spec]{KV: client, Name: Key, What: "the token", Encode: s.seal, Decode: s.open}}, err
}

// Put makes o the spec for all masters.
func (s *Store) Put(ctx context.Context, o Spec) error { return s.key.Put(ctx, o) }

// Get returns the spec; nil if there never was one. The read is linearizable, so the result was
// current at some time during the call. It returns ErrSealed, wrapped, if it cannot decrypt the
// order.
func (s *Store) Get(ctx context.Context) (*Spec, error) {
	e, err := s.key.Get(ctx)
	if err != nil || e.Revision == 0 {
		return nil, err
	}
	return &e.Value, nil
}

// Verify returns nil if text is the token in etcd, or if etcd never had one. It returns ErrInvalid,
// wrapped, if etcd has another token or none, and any other error if etcd does not answer.
func (s *Store) Verify(ctx context.Context, text string) error {
	o, err := s.Get(ctx)
	switch {
	case err != nil:
		return err
	case o == nil || o.Token == text:
		return nil
	case o.Revoked():
		return fmt.Errorf("%w (revoked on %s at %s)", ErrInvalid, o.By, o.At.UTC().Format(time.RFC3339))
	default:
		return fmt.Errorf("%w (replaced on %s at %s)", ErrInvalid, o.By, o.At.UTC().Format(time.RFC3339))
	}
}

// Watch calls the function each with the current order, if there is one, and with every later one,
// until ctx ends. It may pass the same order twice. If the key is removed by hand, the last spec stays in
// force. Watch passes errors, such as an unreachable etcd, to trouble, and keeps trying.
func (s *Store) Watch(ctx context.Context, each func(Spec), trouble func(error)) {
	s.key.Follow(ctx, s.client, backoff.Backoff{Base: 500 * time.Millisecond, Max: 15 * time.Second}, func(o Spec, err error) bool {
		if err != nil {
			trouble(err)
		} else {
			each(o)
		}
		return false
	})
}
