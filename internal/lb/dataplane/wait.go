package dataplane

import (
	"fmt"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	spinMS = 2   // longest wait that occupies a P of the Go scheduler
	restMS = 500 // longest wait at all, so that the loop's heartbeat continues
	// busyEvents is how many events in close succession make a loop busy. A new connection with one
	// request causes fewer.
	busyEvents = 32
)

// streak counts events that have followed each other closely.
type streak int

func (s streak) busy() bool { return s >= busyEvents }

// after returns the streak after a wake-up with n events, which came gap milliseconds after the one
// before. A busy loop may have needed that time itself: its streak ends only when a wait is in vain.
func (s streak) after(n int, gap int64) streak {
	switch {
	case s.busy():
		return s
	case gap > spinMS:
		return streak(n)
	default:
		return s + streak(n)
	}
}

// wait waits for events and returns their number. A busy loop first waits briefly without telling
// the Go scheduler, because that costs a tenth of the throughput. Otherwise it gives up its P,
// because an occupied P keeps the scheduler's monitor thread awake.
func (l *loop) wait() (int, error) {
	var (
		limit = l.untilNext()
		n     int
		errno syscall.Errno
	)
	if l.streak.busy() || limit == 0 {
		n, errno = rawEpollWait(l.ep, l.events, min(limit, spinMS))
		limit -= spinMS
	}
	if n == 0 && limit > 0 {
		if l.streak.busy() {
			l.streak = 0
		}
		n, errno = restingEpollWait(l.ep, l.events, limit)
	}
	if errno != 0 && errno != unix.EINTR {
		return 0, fmt.Errorf("epoll wait: %w", errno)
	}
	return max(n, 0), nil
}

// untilNext returns the milliseconds until something is due.
func (l *loop) untilNext() int {
	if len(l.due) > 0 {
		return 0
	}
	next := l.now + restMS
	for _, q := range [...]*queue{&l.helloQ, &l.tryQ, &l.lastQ} {
		if q.head != nil {
			next = min(next, q.head.deadline)
		}
	}
	if l.paused != 0 {
		next = min(next, l.paused)
	}
	return int(max(0, next-l.now))
}

// restingEpollWait is rawEpollWait without a P. An ordinary system call would keep its P until the
// monitor thread takes it away, and that wakes up dozens of times in the 10 ms before it does.
// Between the runtime's two functions the stack must not grow, and no instrumented code may run.
//
//go:nosplit
//go:norace
func restingEpollWait(ep int, evs []unix.EpollEvent, ms int) (int, syscall.Errno) {
	entersyscallblock()
	n, _, e := syscall.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(ep), uintptr(unsafe.Pointer(unsafe.SliceData(evs))), uintptr(len(evs)), uintptr(ms), 0, 0)
	exitsyscall()
	return int(n), e
}

// The runtime keeps these two for other packages (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
