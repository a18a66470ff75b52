// Package pressure tells whether this machine is too busy to restart a program: kube-apiserver
// needs several seconds of CPU time to start, and meanwhile the other masters must do this
// one's work as well.
package pressure

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/procfs"
)

// overloaded is the CPU pressure at which a slow answer says nothing about the process: the
// percentage of the last ten seconds in which some task waited for a CPU. A busy machine
// has 5 to 40; three control planes and a compiler on two CPUs had 90 and more.
const overloaded = 80

// quietWithin is how long a planned restart waits for a busy machine to become quiet. On a
// machine that is always busy, it could otherwise never happen.
const quietWithin = time.Minute

// CPU returns an error if the machine is overloaded.
func CPU(ctx context.Context) error { return new(Meter).CPU(ctx) }

// Meter also notices an overload that has just begun. The kernel's average needs up to 16 s for that, longer
// than a watchdog's probes take. The zero value is ready to use.
type Meter struct {
	mu     sync.Mutex
	at     time.Time     // of the last reading
	waited time.Duration // the kernel's total then
}

// A Meter judges the time between two readings if it is within these bounds.
const (
	leastSpan = 500 * time.Millisecond
	mostSpan  = 15 * time.Second
)

// CPU returns an error if the machine is overloaded, or has been since the last call.
func (m *Meter) CPU(context.Context) error { return m.read(procfs.DefaultMountPoint, time.Now()) }

func (m *Meter) read(proc string, now time.Time) error {
	fs, err := procfs.NewFS(proc)
	if err != nil {
		return nil // without information, do not hold back
	}
	psi, err := fs.PSIStatsForResource("cpu")
	if err != nil || psi.Some == nil {
		return nil // the kernel has no pressure stall information
	}
	if percent := max(psi.Some.Avg10, m.lately(time.Duration(psi.Some.Total)*time.Microsecond, now)); percent > overloaded {
		return fmt.Errorf("tasks wait for a CPU %.0f %% of the time", min(percent, 100))
	}
	return nil
}

// lately returns the pressure since the last reading, in percent; 0: unknown.
func (m *Meter) lately(waited time.Duration, now time.Time) (percent float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if span := now.Sub(m.at); span >= leastSpan && span <= mostSpan {
		percent = 100 * float64(waited-m.waited) / float64(span)
	}
	m.at, m.waited = now, waited
	return percent
}

// Postpone returns an error if a restart that has been due since then should wait a little longer,
// because the machine is overloaded. It waits for a minute at most.
func Postpone(ctx context.Context, since time.Time) error {
	return postpone(time.Since(since), CPU(ctx))
}

func postpone(waited time.Duration, busy error) error {
	if waited >= quietWithin {
		return nil
	}
	return busy
}
