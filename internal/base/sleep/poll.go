package sleep

import (
	"context"
	"syscall"
	"time"
)

// A Poller pauses cpuFactor times as long as its process has computed, but at most maxPoll.
const (
	cpuFactor = 10
	maxPoll   = 15 * time.Second
)

// Poller makes the pauses of a command that waits for something by asking again and again. On a slow
// machine they get longer, so that asking takes little CPU time from what the command waits for.
type Poller struct {
	Every time.Duration // the pause on a machine that is fast enough

	used time.Duration // the process's CPU time at the end of the last pause; 0: there was none
}

// Pause waits until it is time to ask again, or ctx has ended. It reports whether ctx is still live.
func (p *Poller) Pause(ctx context.Context) bool {
	live := For(ctx, p.pause(cpuTime()))
	p.used = cpuTime()
	return live
}

func (p *Poller) pause(used time.Duration) time.Duration {
	if p.used == 0 {
		return p.Every
	}
	return max(p.Every, min(cpuFactor*(used-p.used), maxPoll))
}

func cpuTime() time.Duration {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r) // fails only for other arguments
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
