package dataplane

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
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
// before. A busy loop may have needed that time itself: its streak ends only when a wait returns no event.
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
// the Go scheduler, because that costs a tenth of the throughput.
func (l *loop) wait() (n int, err error) {
	limit := l.untilNext()
	if l.streak.busy() || limit == 0 {
		n, err = rawEpollWait(l.ep, l.events, min(limit, spinMS))
		limit -= spinMS
	}
	if n == 0 && limit > 0 {
		if l.streak.busy() {
			l.streak = 0
		}
		n, err = linux.EpollWait(l.ep, l.events, limit)
	}
	if err != nil && !errors.Is(err, unix.EINTR) {
		return 0, fmt.Errorf("epoll wait: %w", err)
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
