package flock

import (
	"context"
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

func TestOneHolderAtATime(t *testing.T) {
	dir := t.TempDir()
	open := func() *os.File {
		f := must.Get(os.Open(dir))(t)
		t.Cleanup(func() { Release(f) })
		return f
	}
	first, second := open(), open()
	must.Do(t, Lock(first))
	if err := Try(second); !errors.Is(err, ErrHeld) {
		t.Fatalf("Try of a held lock: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if err := Poll(ctx, second, time.Hour, cancel); !errors.Is(err, context.Canceled) {
		t.Fatalf("cancelled Poll: %v", err)
	}

	inherited, err := syscall.Dup(int(first.Fd())) // as a child has before its exec
	must.Do(t, err)
	defer func() { _ = syscall.Close(inherited) }()
	ctx, cancel = context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := Poll(ctx, second, time.Millisecond, func() { Release(first) }); err != nil {
		t.Fatalf("Poll of a released lock: %v", err)
	}
}
