// Package pressure tells whether this machine is overloaded. A slow answer then says nothing about
// the process that owes it, and work that can wait should wait.
package pressure

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/procfs"

	"github.com/hactl/hactl/internal/base/inject"
)

const (
	// overloaded is the CPU pressure at which a slow answer says nothing about the process: the
	// percentage of the last ten seconds in which some task waited for a CPU. A busy machine
	// has 5 to 40; three control planes and a compiler on two CPUs had 90 and more.
	overloaded = 80
	// overloadedLoad takes its place on kernels without pressure stall information, such as those of
	// Red Hat and Raspberry Pi OS by default. It is the load average for each CPU.
	overloadedLoad = 2
	// overbooked is the percentage of its CPU time that a virtual machine may lose to its host's other guests.
	overbooked = 40
)

// quietWithin is how long a planned restart waits for a busy machine to become quiet. On a
// machine that is always busy, it could otherwise never happen.
const quietWithin = time.Minute

// Busy returns an error if work that can wait should wait, because the machine is overloaded.
//
// Tests inject "pressure", in percent, so that no work waits for the end of their own load. That only
// applies here: their load really slows down answers, so Overloaded and Meter still measure it.
func Busy() error { return busy(procfs.DefaultMountPoint) }

func busy(proc string) error {
	switch injected, err := strconv.Atoi(inject.Value("pressure")); {
	case err != nil:
		return new(Meter).read(proc, time.Now())
	case injected > overloaded:
		return fmt.Errorf("%s sets the CPU pressure to %d %%", inject.Variable, injected)
	}
	return nil
}

// Overloaded reports whether the machine is overloaded.
func Overloaded() bool { return new(Meter).Overloaded() }

// Meter also notices an overload that has just begun, and an overbooked host. The kernel's average needs
// up to 16 s, longer than a watchdog's probes take. The zero value is ready to use.
type Meter struct {
	mu   sync.Mutex
	last reading
}

// reading has the kernel's totals at one moment.
type reading struct {
	at             time.Time
	waited, stolen time.Duration // stolen is the average of the CPUs
	idle           time.Duration // likewise
}

// A Meter judges the time between two readings if it is within these bounds.
const (
	minSpan = 500 * time.Millisecond
	maxSpan = 15 * time.Second
)

// CPU returns an error if the machine is overloaded, or has been since the last call.
func (m *Meter) CPU(context.Context) error { return m.read(procfs.DefaultMountPoint, time.Now()) }

// Overloaded reports whether the machine is overloaded, or has been since the last call.
func (m *Meter) Overloaded() bool { return m.CPU(context.Background()) != nil }

func (m *Meter) read(proc string, at time.Time) error {
	fs, err := procfs.NewFS(proc)
	if err != nil {
		return nil // without information, do not hold back
	}
	now, average, load := reading{at: at}, 0.0, 0.0
	stat, _ := fs.Stat()
	cpus := float64(len(stat.CPU))
	if cpus > 0 {
		now.stolen = time.Duration(stat.CPUTotal.Steal / cpus * float64(time.Second))
		now.idle = time.Duration((stat.CPUTotal.Idle + stat.CPUTotal.Iowait) / cpus * float64(time.Second))
	}
	if psi, err := fs.PSIStatsForResource("cpu"); err == nil && psi.Some != nil {
		now.waited, average = time.Duration(psi.Some.Total)*time.Microsecond, psi.Some.Avg10
	} else if l, err := fs.LoadAvg(); err == nil && cpus > 0 {
		load = l.Load1
	}
	switch waited, stolen, idle := m.lately(now); {
	case max(average, waited) > overloaded:
		return fmt.Errorf("tasks wait for a CPU %.0f %% of the time", min(max(average, waited), 100))
	case stolen > overbooked:
		return fmt.Errorf("the host gives %.0f %% of this machine's CPU time to others", min(stolen, 100))
	case load > overloadedLoad*cpus && idle < 100-overloaded: // the load also counts tasks that hang on a disk
		return fmt.Errorf("the load is %.1f on %.0f CPUs", load, cpus)
	}
	return nil
}

// lately returns the pressure, the stolen time and the idle time since the last reading, in percent; 0: unknown.
func (m *Meter) lately(now reading) (waited, stolen, idle float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if span := now.at.Sub(m.last.at); span >= minSpan && span <= maxSpan {
		percent := func(d time.Duration) float64 { return 100 * float64(d) / float64(span) }
		waited, stolen, idle = percent(now.waited-m.last.waited), percent(now.stolen-m.last.stolen), percent(now.idle-m.last.idle)
	}
	m.last = now
	return waited, stolen, idle
}

// Postpone returns an error if a restart that has been due since then should wait a little longer,
// because the machine is overloaded. It waits for a minute at most.
func Postpone(since time.Time) error {
	return postpone(time.Since(since), Busy())
}

func postpone(waited time.Duration, busy error) error {
	if waited >= quietWithin {
		return nil
	}
	return busy
}
