package etcdlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/base/sleep"
)

// answer is one endpoint's answer.
type answer[T any] struct {
	ep  int
	v   T
	err error
}

// The values of ask's argument retry.
const withRetry, noRetry = true, false

// txn is ask for a transaction.
func (c *Client) txn(ctx context.Context, retry bool, req *etcdserverpb.TxnRequest) (*etcdserverpb.TxnResponse, error) {
	return ask(ctx, c, retry, func(ctx context.Context, ep *endpoint) (*etcdserverpb.TxnResponse, error) {
		return ep.kv.Txn(ctx, req)
	})
}

// get is ask for a range, without retries.
func (c *Client) get(ctx context.Context, req *etcdserverpb.RangeRequest) (*etcdserverpb.RangeResponse, error) {
	return ask(ctx, c, noRetry, func(ctx context.Context, ep *endpoint) (*etcdserverpb.RangeResponse, error) {
		return ep.kv.Range(ctx, req)
	})
}

// ask calls f for the endpoint that answered last, and for each further endpoint when the previous
// has failed or not answered within the hedge time. It returns the first successful answer and
// cancels the other calls. With retry it repeats this until ctx ends, unless the error is
// permanent. f must be harmless when it is executed twice.
func ask[T any](ctx context.Context, c *Client, retry bool, f func(context.Context, *endpoint) (T, error)) (T, error) {
	c.connect()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		v, err := askOnce(ctx, c, f)
		if err == nil || !retry || permanent(err) || ctx.Err() != nil {
			return v, err
		}
		if !sleep.For(ctx, c.hedge/2) {
			return v, err
		}
	}
}

func askOnce[T any](ctx context.Context, c *Client, f func(context.Context, *endpoint) (T, error)) (T, error) {
	n := len(c.endpoints)
	first := int(c.preferred.Load())
	answers := make(chan answer[T], n)
	launched := 0
	launch := func() {
		i := (first + launched) % n
		launched++
		go func() {
			v, err := f(ctx, c.endpoints[i])
			answers <- answer[T]{i, v, err}
		}()
	}
	launch()
	timer := time.NewTimer(c.hedge)
	defer timer.Stop()
	var errs []error
	for {
		select {
		case a := <-answers:
			if a.err == nil {
				if int32(a.ep) != c.preferred.Swap(int32(a.ep)) {
					c.log.Info("another endpoint answers now", "backend", c.endpoints[a.ep].name)
				}
				return a.v, nil
			}
			errs = append(errs, fmt.Errorf("%s: %w", c.endpoints[a.ep].name, plain(a.err)))
			if len(errs) == n {
				return a.v, errors.Join(errs...)
			}
			if launched < n {
				launch()
			}
		case <-timer.C:
			if launched < n {
				launch()
				timer.Reset(c.hedge)
			}
		case <-ctx.Done():
			var zero T
			errs = append(errs, fmt.Errorf("no answer from %d of %d endpoints: %w", launched-len(errs), n, context.Cause(ctx)))
			return zero, errors.Join(errs...)
		}
	}
}

// permanent reports whether it is pointless to repeat the call.
func permanent(err error) bool { return anyStatus(err, permanentStatus) }

// leaseLost reports whether a write failed because its lease had expired.
func leaseLost(err error) bool {
	return anyStatus(err, func(s *status.Status) bool { return s.Code() == codes.NotFound })
}

// permanentStatus decides by the code, and by the text where etcd uses one code for two cases:
// for a member that is too busy or out of space, and for a wrong request or one that was under
// way while etcd's users changed.
func permanentStatus(s *status.Status) bool {
	switch s.Code() {
	case codes.PermissionDenied, codes.Unimplemented, codes.NotFound:
		return true
	case codes.InvalidArgument:
		return s.Message() != rpctypes.ErrorDesc(rpctypes.ErrGRPCAuthOldRevision)
	case codes.ResourceExhausted:
		return s.Message() == rpctypes.ErrorDesc(rpctypes.ErrGRPCNoSpace)
	default:
		return false
	}
}

// anyStatus reports whether matches is true for the answer of any endpoint.
func anyStatus(err error, matches func(*status.Status) bool) bool {
	errs := []error{err}
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) {
		errs = joined.Unwrap()
	}
	return slices.ContainsFunc(errs, func(e error) bool {
		var said interface{ GRPCStatus() *status.Status }
		return errors.As(e, &said) && matches(said.GRPCStatus())
	})
}

// statusError is a gRPC error with only the message of the server or the transport.
type statusError struct {
	msg string
	err error
}

func (e *statusError) Error() string { return e.msg }
func (e *statusError) Unwrap() error { return e.err }

// plain removes what gRPC writes around an error's message.
func plain(err error) error {
	if s, ok := status.FromError(err); ok && s.Message() != "" {
		return &statusError{msg: s.Message(), err: err}
	}
	return err
}
