package token

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/base/backoff"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
)

// Key is the order's key in etcd.
const Key = layout.KeyToken

// ErrNotGood is returned, wrapped, by Good for a token that was replaced or revoked.
var ErrNotGood = errors.New("the token was replaced or revoked")

// Store reads and writes the order in etcd.
type Store struct {
	client *clientv3.Client
	sealer sealer
}

// New returns the Store of a cluster. The gossip key (from pki.GossipKeyFile, 32 bytes) encrypts
// the order. The caller closes the client.
func New(client *clientv3.Client, gossipKey []byte, cluster string) (*Store, error) {
	s, err := newSealer(gossipKey, cluster)
	return &Store{client, s}, err
}

// Put makes o the order for all masters.
func (s *Store) Put(ctx context.Context, o Order) error {
	value, err := s.sealer.seal(o)
	if err != nil {
		return err
	}
	if _, err := s.client.Put(ctx, Key, string(value)); err != nil {
		return fmt.Errorf("write the token to etcd: %w", err)
	}
	return nil
}

// Get returns the order; nil if there never was one. The read is linearizable, so the result was
// current at some time during the call. It returns ErrSealed, wrapped, if it cannot decrypt the
// order.
func (s *Store) Get(ctx context.Context) (*Order, error) {
	o, _, err := s.get(ctx)
	return o, err
}

// get also returns the revision of the answer.
func (s *Store) get(ctx context.Context) (*Order, int64, error) {
	resp, err := s.client.Get(ctx, Key)
	if err != nil {
		return nil, 0, fmt.Errorf("read the token from etcd: %w", err)
	}
	if len(resp.Kvs) == 0 {
		return nil, resp.Header.Revision, nil
	}
	o, err := s.sealer.open(resp.Kvs[0].Value)
	if err != nil {
		return nil, resp.Header.Revision, err
	}
	return &o, resp.Header.Revision, nil
}

// Good returns nil if text is the token in etcd, or if etcd never had one. It returns ErrNotGood,
// wrapped, if etcd has another token or none, and any other error if etcd does not answer.
func (s *Store) Good(ctx context.Context, text string) error {
	o, err := s.Get(ctx)
	switch {
	case err != nil:
		return err
	case o == nil || o.Token == text:
		return nil
	case o.Revoked():
		return fmt.Errorf("%w (revoked on %s at %s)", ErrNotGood, o.By, o.At.UTC().Format(time.RFC3339))
	default:
		return fmt.Errorf("%w (replaced on %s at %s)", ErrNotGood, o.By, o.At.UTC().Format(time.RFC3339))
	}
}

// lookAgain is how long a watch is trusted. After etcd is restored to an earlier revision, a
// watch would receive nothing until the old revision is reached again.
const lookAgain = time.Minute

// Watch calls the function each with the current order, if there is one, and with every later one,
// until ctx ends. It may pass the same order twice. It passes errors, such as an unreachable etcd,
// to trouble, and keeps trying.
func (s *Store) Watch(ctx context.Context, each func(Order), trouble func(error)) {
	pause := &backoff.Backoff{Base: 500 * time.Millisecond, Max: 15 * time.Second}
	for ctx.Err() == nil {
		if err := s.follow(ctx, each, trouble, pause.Reset); err != nil && ctx.Err() == nil {
			trouble(err)
		}
		sleep.For(ctx, pause.Next())
	}
}

// follow is Watch until the first error, or until it is time to read again (nil).
func (s *Store) follow(ctx context.Context, each func(Order), trouble func(error), reached func()) error {
	readCtx, cancel := context.WithTimeout(ctx, 5*time.Second)
	o, revision, err := s.get(readCtx)
	cancel()
	if err != nil && revision == 0 {
		return err
	}
	reached()
	s.tell(o, err, each, trouble)
	// Without a leader the stream would stay open without any events.
	watchCtx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), lookAgain)
	defer cancel()
	for resp := range s.client.Watch(watchCtx, Key, clientv3.WithRev(revision+1)) {
		if err := resp.Err(); err != nil {
			return fmt.Errorf("watch the token in etcd: %w", err)
		}
		for _, e := range resp.Events {
			if e.Type != clientv3.EventTypePut {
				continue // removed by hand: the last order stays in force
			}
			o, err := s.sealer.open(e.Kv.Value)
			s.tell(&o, err, each, trouble)
		}
	}
	if watchCtx.Err() != nil {
		return nil
	}
	return errors.New("watch the token in etcd: the stream ended")
}

func (s *Store) tell(o *Order, err error, each func(Order), trouble func(error)) {
	switch {
	case err != nil:
		trouble(err)
	case o != nil:
		each(*o)
	}
}
