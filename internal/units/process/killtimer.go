package process

import (
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

// KillTimer is a kernel timer that kills the calling process with SIGKILL. The process itself need
// not do anything: even if it is stopped, starved or frozen at that time, it executes nothing
// more, not even what it was about to do after a check of the clock. (In the freezer of cgroup
// v1 the process dies when it is thawed, before its first instruction; otherwise it dies at
// once.)
type KillTimer struct{ id int32 }

// NewKillTimer returns a timer that is not set. It exists as long as the process, but not after exec.
// It fails only if the user's limit of queued signals (RLIMIT_SIGPENDING) is reached.
func NewKillTimer() (*KillTimer, error) {
	// struct sigevent, 64 bytes, on the heap so that the kernel can read it.
	event := &struct {
		value          uintptr
		signal, notify int32
		_              [12]int32
	}{signal: int32(unix.SIGKILL), notify: sigevSignal}
	f := new(KillTimer)
	_, _, errno := unix.Syscall(linux.SYS_TIMER_CREATE, linux.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(event)), uintptr(unsafe.Pointer(&f.id)))
	if errno != 0 {
		return nil, fmt.Errorf("timer_create: %w", errno)
	}
	return f, nil
}

const sigevSignal = 0 // SIGEV_SIGNAL: the process, not a thread, gets the signal

// Set sets the moment on CLOCK_BOOTTIME at which the process is killed, and replaces an
// earlier one. If t has passed, the process is killed immediately. Zero disarms the timer.
func (f *KillTimer) Set(t time.Duration) error {
	spec := &linux.ItimerSpec{Value: unix.NsecToTimespec(int64(t))}
	_, _, errno := unix.Syscall6(linux.SYS_TIMER_SETTIME, uintptr(f.id), linux.TFD_TIMER_ABSTIME, uintptr(unsafe.Pointer(spec)), 0, 0, 0)
	if errno != 0 {
		return fmt.Errorf("timer_settime: %w", errno)
	}
	return nil
}
