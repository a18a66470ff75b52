package bounded

import (
	"context"
	"errors"
	"testing"
)

func TestCall(t *testing.T) {
	failed, over := errors.New("failed"), errors.New("over")
	if v, err := Call(t.Context(), func(context.Context) (int, error) { return 7, failed }); v != 7 || !errors.Is(err, failed) {
		t.Errorf("a function that answers: %d, %v", v, err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	hangs := make(chan int)
	defer close(hangs)
	v, err := Call(ctx, func(context.Context) (int, error) { cancel(over); return <-hangs, nil })
	if v != 0 || !errors.Is(err, over) {
		t.Errorf("a function that hangs: %d, %v", v, err)
	}
}
