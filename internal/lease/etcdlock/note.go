package etcdlock

import (
	"context"
	"fmt"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/internal/lease"
)

// SetNote replaces the text that the holder leaves to its successors. It returns lease.ErrLost, and writes nothing,
// if the lease with that token has ended.
func (l *Lock) SetNote(ctx context.Context, token int64, note []byte) error {
	resp, err := l.c.txn(ctx, withRetry, &etcdserverpb.TxnRequest{
		Compare: []*etcdserverpb.Compare{l.modIs(keyTerm, token)},
		Success: []*etcdserverpb.RequestOp{put(l.key(keyNote), note)},
	})
	if err != nil {
		return fmt.Errorf("etcd: write the note of %s: %w", l.name, err)
	}
	if !resp.Succeeded {
		return lease.ErrLost
	}
	return nil
}

// Note returns the last text of SetNote, or nil.
func (l *Lock) Note(ctx context.Context) ([]byte, error) {
	resp, err := l.c.get(ctx, &etcdserverpb.RangeRequest{Key: l.key(keyNote)})
	if err != nil {
		return nil, fmt.Errorf("etcd: read the note of %s: %w", l.name, err)
	}
	if len(resp.Kvs) == 0 {
		return nil, nil
	}
	return resp.Kvs[0].Value, nil
}
