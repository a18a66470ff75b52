package lease

import (
	"encoding/binary"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

// Clock measures a lease. It must keep running while the machine sleeps and must not follow the
// wall clock, as CLOCK_BOOTTIME does.
type Clock interface {
	// Now is the time since a fixed moment, the same until the next boot.
	Now() time.Duration
	// At returns a channel that is closed once Now is at least t, and a function
	// that frees the timer; it may be called more than once.
	At(t time.Duration) (fired <-chan struct{}, stop func())
}

// Boottime is CLOCK_BOOTTIME. A timer that is due while the machine sleeps fires as soon as it
// wakes; Go's own timers would count only the time awake.
type Boottime struct{}

// Now reads the clock. It cannot fail on a kernel that runs Go.
func (Boottime) Now() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(linux.CLOCK_BOOTTIME, &ts); err != nil {
		panic(fmt.Sprintf("clock_gettime(CLOCK_BOOTTIME): %v", err)) // EINVAL and EFAULT only
	}
	return time.Duration(ts.Nano())
}

// At sets a timerfd. If the process has run out of file descriptors, it polls the clock every
// 50 ms instead.
func (b Boottime) At(t time.Duration) (<-chan struct{}, func()) {
	fired := make(chan struct{})
	if b.Now() >= t {
		close(fired)
		return fired, func() {}
	}
	f, err := timerfd(t)
	if err != nil {
		return b.poll(t)
	}
	go func() {
		var n [8]byte
		if _, err := f.Read(n[:]); err == nil && binary.NativeEndian.Uint64(n[:]) > 0 {
			close(fired)
		}
		_ = f.Close()
	}()
	return fired, func() { _ = f.SetReadDeadline(time.Unix(1, 0)) }
}

func timerfd(t time.Duration) (*os.File, error) {
	fd, err := linux.TimerfdCreate(linux.CLOCK_BOOTTIME, linux.TFD_NONBLOCK|linux.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("timerfd_create: %w", err)
	}
	spec := linux.ItimerSpec{Value: unix.NsecToTimespec(int64(t))}
	if err := linux.TimerfdSettime(fd, linux.TFD_TIMER_ABSTIME, &spec, nil); err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("timerfd_settime: %w", err)
	}
	return os.NewFile(uintptr(fd), "timerfd"), nil
}

func (b Boottime) poll(t time.Duration) (<-chan struct{}, func()) {
	fired, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		for {
			left := t - b.Now()
			if left <= 0 {
				close(fired)
				return
			}
			select {
			case <-time.After(min(left, 50*time.Millisecond)):
			case <-stopped:
				return
			}
		}
	}()
	return fired, sync.OnceFunc(func() { close(stopped) })
}
