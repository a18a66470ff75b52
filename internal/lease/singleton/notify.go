package singleton

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/lease"
)

// Notifier reports podmaster's state to its service manager: systemd, or that of hactl dev.
//
// While podmaster holds the lock, the service manager's watchdog is a second dead man's switch,
// besides the supervisor: only answered renewals ping the watchdog, and each ping sets its timeout to what is
// left of the lease, less Margin. While podmaster waits, the watchdog is pinged as long as the
// campaign's loop makes progress, even if the store does not answer, because killing podmaster
// would not help then. The watchdog is also pinged while the work is suspended.
type Notifier struct {
	Send            func(state string) error // sd_notify; nil: no service manager
	Watchdog        time.Duration            // WATCHDOG_USEC; 0: no watchdog
	Elector         *lease.Elector
	Margin          time.Duration    // time between the watchdog's kill and the deadline; default 3/5 of StopTime, so after podmaster's own stop
	PID             func() int       // of the work, for the status line; may be nil
	OverloadHistory *OverloadHistory // for the status line; may be nil

	mu        sync.Mutex // of the fields below; held while something is sent
	suspended bool       // the work is suspended
	ready     bool
	status    string
	pinged    time.Duration // Status.Renewed of the last ping
	loops     int
	failures  int           // of the work, each within failingFor of the failure before
	failedAt  time.Duration // the last failure
}

// The status line says that the work keeps failing after so many exits, until it has not exited for
// failingFor, which is longer than the longest pause before a restart.
const (
	failingAfter = 3
	failingFor   = 20 * time.Second
)

// Failed records that the work has exited with an error. The lock is renewed all the same, so only the
// status line can tell hactl status that nothing works.
func (n *Notifier) Failed(int) {
	if n.Send == nil {
		return
	}
	n.mu.Lock()
	n.failed(n.Elector.Config().Clock.Now())
	n.mu.Unlock()
	n.sendState()
}

func (n *Notifier) failed(now time.Duration) {
	if now-n.failedAt >= failingFor {
		n.failures = 0
	}
	n.failures, n.failedAt = n.failures+1, now
}

// Run sends READY=1 once the store has answered, STATUS at each change, and pings to the
// watchdog, until ctx ends.
func (n *Notifier) Run(ctx context.Context) {
	if n.Send == nil {
		return
	}
	for {
		changed := n.sendState()
		var tick <-chan time.Time
		if n.Watchdog > 0 {
			tick = time.After(n.Watchdog / 3)
		}
		select {
		case <-changed:
		case <-tick:
		case <-ctx.Done():
			n.mu.Lock()
			defer n.mu.Unlock()
			_ = n.Send("STOPPING=1")
			return
		}
	}
}

// Suspended records whether the work is suspended. If it is not, the watchdog has the lease's
// deadline when Suspended returns.
func (n *Notifier) Suspended(yes bool) {
	if n.Send == nil {
		return
	}
	n.mu.Lock()
	n.suspended = yes
	n.mu.Unlock()
	n.sendState()
}

// sendState sends what there is to send now. The channel that it returns is closed when there may be
// more.
func (n *Notifier) sendState() (changed <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	s, changed := n.Elector.Status()
	if lines := n.lines(s, n.Elector.Config().Clock.Now()); len(lines) > 0 {
		_ = n.Send(strings.Join(lines, "\n")) // fails only if the service manager is gone
	}
	return changed
}

// lines returns what to send now.
func (n *Notifier) lines(s lease.Status, now time.Duration) []string {
	var out []string
	if !n.ready && s.Loops > 0 && s.Err == nil {
		n.ready = true
		out = append(out, "READY=1")
	}
	text := n.text(s)
	if n.OverloadHistory.within(overloadShown) {
		text += ", too slow" // status.TooSlow
	}
	if n.failures >= failingAfter && now-n.failedAt < failingFor {
		text += ", keeps failing" // status.KeepsFailing
	}
	if text != n.status {
		n.status = text
		out = append(out, "STATUS="+text)
	}
	if n.Watchdog == 0 {
		return out
	}
	cfg := n.Elector.Config()
	holding := hasLease(s)
	switch {
	case holding && n.suspended:
		n.pinged = 0 // the next ping has the lease's deadline again
		out = append(out, fmt.Sprintf("WATCHDOG_USEC=%d", n.Watchdog.Microseconds()), "WATCHDOG=1")
	case holding:
		margin := cmp.Or(n.Margin, cfg.StopTime*3/5)
		left := s.Until - margin - now
		if s.Renewed > n.pinged && left > 0 {
			n.pinged = s.Renewed
			out = append(out, fmt.Sprintf("WATCHDOG_USEC=%d", left.Microseconds()), "WATCHDOG=1")
		}
	default:
		if n.pinged != 0 {
			n.pinged = 0
			out = append(out, fmt.Sprintf("WATCHDOG_USEC=%d", n.Watchdog.Microseconds()))
		}
		// One step of the loop takes at most two calls and a pause.
		if s.Loops == 0 || s.Loops != n.loops || now-s.LoopedAt < max(3*cfg.CallTimeout, 2*cfg.TTL) {
			n.loops = s.Loops
			out = append(out, "WATCHDOG=1")
		}
	}
	return out
}

func (n *Notifier) text(s lease.Status) string {
	switch {
	case s.Role == lease.Holding:
		pid := ""
		if n.PID != nil && n.PID() != 0 {
			pid = fmt.Sprintf(", pid %d", n.PID())
		}
		return fmt.Sprintf("holding, token %d%s", s.Token, pid)
	case s.Role == lease.Stopping:
		return fmt.Sprintf("stopping, token %d", s.Token)
	case s.Err != nil:
		return "waiting; etcd does not answer"
	case s.Record.Paused:
		return "waiting; paused by an order"
	case s.Role == lease.Waiting && s.Record.Token != 0 && !s.Record.Ended:
		return fmt.Sprintf("waiting; %s holds, token %d", s.Record.Holder, s.Record.Token)
	default:
		return string(s.Role)
	}
}
