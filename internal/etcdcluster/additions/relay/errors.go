package relay

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// ErrNotSent is returned when a call was not passed on. etcd's client knows by exactly this text that
// it can repeat even a write (isSafeRetryMutableRPC in retry.go).
var ErrNotSent = status.Error(codes.Unavailable, "there is no connection available")

// ErrOutcomeUnknown is returned when a call was passed on, and cut off before its answer. After it, etcd's
// client repeats reads and resumes watches, but leaves writes to its caller.
var ErrOutcomeUnknown = rpctypes.ErrGRPCTimeoutDueToConnectionLost

// AfterSending returns the error that a client may get for a call that was sent, and ended with err.
//
// etcd's client repeats any call, even a write, that ends with Canceled or DeadlineExceeded while its
// own context is alive (retry_interceptor.go). A relay gets these codes when its connection is closed,
// or the other member stops, although the write may have been applied. gRPC's own transparent retries
// are safe: they are only for calls that the server has not begun.
func AfterSending(err error) error {
	code := status.Code(err)
	if code == codes.Canceled || code == codes.DeadlineExceeded ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) { // gRPC's server gives them these codes
		return ErrOutcomeUnknown
	}
	return err
}
