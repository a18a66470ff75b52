package etcdlock

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/internal/lease"
)

// ErrInUse is returned by Remove if the record has changed, or if there are candidates.
var ErrInUse = errors.New("it is in use")

// Remove deletes a singleton's record if it is still as seen and there are no candidates.
//
// A candidate that never saw the record takes the empty lock at once. So the caller must be
// sure that no work is left: either the lease was released, or it was not renewed for as long as
// a candidate would have waited.
func (l *Lock) Remove(ctx context.Context, seen lease.Record) error {
	nobody := &etcdserverpb.Compare{ // true if the range contains no key
		Result: etcdserverpb.Compare_EQUAL, Target: etcdserverpb.Compare_CREATE, TargetUnion: &etcdserverpb.Compare_CreateRevision{},
	}
	nobody.Key, nobody.RangeEnd = l.waiting()
	resp, err := l.c.txn(ctx, noRetry, &etcdserverpb.TxnRequest{
		Compare: []*etcdserverpb.Compare{l.modIs(keyTerm, seen.Token), l.modIs(keyBeat, seen.Beat), l.modIs(keyOrder, seen.Order), nobody},
		Success: []*etcdserverpb.RequestOp{del(l.key(keyTerm)), del(l.key(keyBeat)), del(l.key(keyOrder)), del(l.key(keyNote))},
	})
	if err != nil {
		return fmt.Errorf("etcd: remove %s: %w", l.name, err)
	}
	if !resp.Succeeded {
		return fmt.Errorf("remove %s: %w", l.name, ErrInUse)
	}
	return nil
}

// Waiting returns all candidates for the singleton, including the holder.
func (l *Lock) Waiting(ctx context.Context) ([]Candidate, error) {
	from, to := l.waiting()
	resp, err := l.c.get(ctx, &etcdserverpb.RangeRequest{Key: from, RangeEnd: to})
	if err != nil {
		return nil, fmt.Errorf("etcd: who waits for %s: %w", l.name, err)
	}
	var out []Candidate
	for _, kv := range resp.Kvs {
		if c, ok := parseCandidate(kv); ok {
			out = append(out, c)
		}
	}
	return out, nil
}

// waiting returns the range of the candidates' keys.
func (l *Lock) waiting() (from, to []byte) {
	return l.key(keyWaiting), l.key(keyWaiting[:len(keyWaiting)-1] + "0") // "0" follows "/"
}
