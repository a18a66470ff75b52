// Package flock takes exclusive locks on open files and directories with flock(2). The kernel
// releases the locks of a process that dies, so they are never stale.
package flock

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

// ErrHeld is returned when another open file holds the lock, in this process or another.
var ErrHeld = errors.New("locked by another process")

// Try locks f, or returns ErrHeld.
func Try(f *os.File) error {
	err := flock(f, syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrHeld
	}
	return err
}

// Held reports whether another open file holds the lock. Those who only ask do not count.
func Held(f *os.File) bool {
	err := flock(f, syscall.LOCK_SH|syscall.LOCK_NB)
	_ = flock(f, syscall.LOCK_UN)
	return errors.Is(err, syscall.EWOULDBLOCK)
}

// Lock locks f, and blocks until it can. It is for locks that are held briefly.
func Lock(f *os.File) error { return flock(f, syscall.LOCK_EX) }

// Poll tries to lock f at the given interval. If ctx ends first, it returns ctx's cause. If it has
// to wait, it calls waiting once, unless that is nil.
func Poll(ctx context.Context, f *os.File, every time.Duration, waiting func()) error {
	for first := true; ; first = false {
		if err := Try(f); !errors.Is(err, ErrHeld) {
			return err
		}
		if first && waiting != nil {
			waiting()
		}
		if !sleep.For(ctx, every) {
			return context.Cause(ctx)
		}
	}
}

// Release unlocks and closes f. Closing alone is not enough: a child process has a copy of f, and
// with it the lock, between fork and exec.
func Release(f *os.File) {
	_ = flock(f, syscall.LOCK_UN)
	_ = f.Close()
}

func flock(f *os.File, how int) error {
	for {
		if err := syscall.Flock(int(f.Fd()), how); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}
