package etcdlock

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// ErrPaused is returned by Move while the singleton is paused.
var ErrPaused = errors.New("it is paused")

// Move orders the holder to hand over to the candidate with the name to, or to any other if that is
// empty. The order is carried out once Get shows another holder. Move does not end a pause: it
// returns ErrPaused.
func (l *Lock) Move(ctx context.Context, to, by string) error {
	op := put(l.key(keyOrder), mustJSON(orderValue{MoveTo: to, By: by, At: time.Now().UTC()}))
	for rev := int64(0); ; {
		// Check and replace the present order in one transaction, because a pause may come in
		// between.
		resp, err := l.c.txn(ctx, noRetry, &etcdserverpb.TxnRequest{
			Compare: []*etcdserverpb.Compare{l.modIs(keyOrder, rev)},
			Success: []*etcdserverpb.RequestOp{op}, Failure: []*etcdserverpb.RequestOp{get(l.key(keyOrder))},
		})
		if err != nil {
			return fmt.Errorf("etcd: order for %s: %w", l.name, err)
		}
		if resp.Succeeded {
			return nil
		}
		rev = 0
		if kvs := resp.Responses[0].GetResponseRange().GetKvs(); len(kvs) > 0 {
			var now orderValue
			if json.Unmarshal(kvs[0].Value, &now) == nil && now.Paused {
				return fmt.Errorf("move %s: %w", l.name, ErrPaused)
			}
			rev = kvs[0].ModRevision
		}
	}
}

// Pause orders the holder to stop, and all candidates to wait.
func (l *Lock) Pause(ctx context.Context, by string) error {
	return l.order(ctx, put(l.key(keyOrder), mustJSON(orderValue{Paused: true, By: by, At: time.Now().UTC()})))
}

// Unpause deletes every order.
func (l *Lock) Unpause(ctx context.Context) error {
	return l.order(ctx, del(l.key(keyOrder)))
}

func (l *Lock) order(ctx context.Context, op *etcdserverpb.RequestOp) error {
	_, err := l.c.txn(ctx, noRetry, &etcdserverpb.TxnRequest{Success: []*etcdserverpb.RequestOp{op}})
	if err != nil {
		return fmt.Errorf("etcd: order for %s: %w", l.name, err)
	}
	return nil
}
