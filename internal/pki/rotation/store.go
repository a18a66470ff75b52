package rotation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// prefix is that of all rotations' keys in etcd.
const prefix = layout.KeyRotations

// requestTimeout limits each request to etcd.
const requestTimeout = 5 * time.Second

// ErrTakenOver is returned, wrapped, if another command has changed the order since it was read.
var ErrTakenOver = errors.New("another command has taken over this rotation")

// Store keeps the order of one rotation, and the masters' reports, in etcd.
type Store struct {
	client *clientv3.Client
	sealer *pki.Sealer
	key    string
}

// NewStore returns the Store for what is rotated, such as "secrets". The gossip key (32 bytes)
// encrypts the orders. The caller closes the client.
func NewStore(client *clientv3.Client, gossipKey []byte, cluster, what string) (*Store, error) {
	key := prefix + what + "/"
	sealer, err := pki.NewSealer(gossipKey, "rotation of cluster "+cluster, key)
	return &Store{client, sealer, key}, err
}

func (s *Store) orderKey() string { return s.key + "order" }

func (s *Store) reportsKey() string { return s.key + "masters/" }

// stored is the answer to a read of the order.
type stored struct {
	order    *Order // nil if there never was one
	revision int64  // of the order; 0 if there never was one
	at       int64  // etcd's revision when it answered
	cluster  uint64 // etcd's cluster ID
}

// Get returns the last order, or nil if there never was one.
func (s *Store) Get(ctx context.Context) (*Order, error) {
	r, err := s.get(ctx)
	return r.order, err
}

func (s *Store) get(ctx context.Context) (stored, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := s.client.Get(ctx, s.orderKey())
	if err != nil {
		return stored{}, fmt.Errorf("read the rotation from etcd: %w", err)
	}
	r := stored{at: resp.Header.Revision, cluster: resp.Header.ClusterId}
	if len(resp.Kvs) == 0 {
		return r, nil
	}
	o := &Order{}
	text, err := s.sealer.Open(resp.Kvs[0].Value)
	if err == nil {
		err = errors.Join(json.Unmarshal(text, o), o.check())
	}
	if err != nil {
		return r, fmt.Errorf("the rotation in etcd: %w", err)
	}
	r.order, r.revision = o, resp.Kvs[0].ModRevision
	return r, nil
}

// put replaces the order that has the revision old (0: there is none), and returns the new
// revision. It returns ErrTakenOver if the order has another revision.
func (s *Store) put(ctx context.Context, o Order, old int64) (int64, error) {
	text, err := json.Marshal(o)
	if err != nil {
		return 0, err
	}
	value, err := s.sealer.Seal(text)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := s.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(s.orderKey()), "=", old)).
		Then(clientv3.OpPut(s.orderKey(), string(value))).Commit()
	if err != nil {
		return 0, fmt.Errorf("write the rotation to etcd: %w", err)
	}
	if !resp.Succeeded {
		return 0, ErrTakenOver
	}
	return resp.Header.Revision, nil
}

func (s *Store) reports(ctx context.Context) ([]Report, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := s.client.Get(ctx, s.reportsKey(), clientv3.WithPrefix())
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
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	text, err := json.Marshal(r)
	if err == nil {
		_, err = s.client.Put(ctx, s.reportsKey()+r.Master, string(text))
	}
	return err
}

// How long Follow waits before it reads the order again.
const (
	retryAfter = 5 * time.Second // after an error
	rereadWait = time.Minute     // without one: after etcd is restored, the watch may miss a new order
)

// Follow calls apply for each order, until ctx ends, and reports the result to the command. If
// apply returns an error, Follow calls it again every few seconds; after a success, only for the
// next order.
func (s *Store) Follow(ctx context.Context, master string, apply func(context.Context, Order) error) {
	var last Report
	for ctx.Err() == nil {
		now, err := s.get(ctx)
		if err == nil && now.order != nil && (!last.Done || last.Round != now.order.Round) {
			r := Report{Master: master, Round: now.order.Round, Done: true}
			if err = apply(ctx, *now.order); err != nil {
				r.Done, r.Why = false, err.Error()
			}
			if r != last {
				if reportErr := s.report(ctx, r); reportErr != nil {
					err = errors.Join(err, reportErr)
				} else {
					last = r
				}
			}
		}
		s.awaitChange(ctx, now.at, err)
	}
}

// awaitChange returns when the order changes after the revision at, or when it is time to read it
// again, which is sooner after an error.
func (s *Store) awaitChange(ctx context.Context, at int64, err error) {
	pause := rereadWait
	if err != nil {
		pause = retryAfter
	}
	ctx, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	for resp := range s.client.Watch(clientv3.WithRequireLeader(ctx), s.orderKey(), clientv3.WithRev(at+1)) {
		if resp.Err() == nil && len(resp.Events) > 0 {
			return
		}
	}
	select { // the watch ended early
	case <-ctx.Done():
	case <-time.After(retryAfter):
	}
}
