package supervise

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
)

var (
	// ErrDone is returned by a part that has nothing more to do. The Group continues without it.
	ErrDone = errors.New("done")
	// ErrExit is returned by a part that wants the process to exit. The Group stops without an error.
	ErrExit = errors.New("the process should exit")

	errReturned = errors.New("it returned without being stopped")
)

// panicError is a panic that Call has recovered from.
type panicError struct {
	value any
	stack []byte
}

func (e *panicError) Error() string { return fmt.Sprint("panic: ", e.value) }

// LogValue adds the stack, which is too long for events and the status.
func (e *panicError) LogValue() slog.Value {
	return slog.StringValue(e.Error() + "\n" + string(e.stack))
}

// Call calls run, and returns a panic in it as an error. The context that run gets ends when it
// returns.
func Call(ctx context.Context, run func(context.Context) error) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer func() {
		if v := recover(); v != nil {
			err = &panicError{v, debug.Stack()}
		}
	}()
	return run(ctx)
}
