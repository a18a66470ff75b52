package process

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

// Moment is a point in time that can be compared with the start of processes, whatever happens to
// the wall clock.
type Moment struct {
	Host  string `json:"host"`  // as in Identity
	Ticks uint64 `json:"ticks"` // since the boot
}

// Now returns the present Moment.
func Now() (Moment, error) {
	host, err := hostIdentity()
	if err != nil {
		return Moment{}, err
	}
	var now unix.Timespec
	if err := unix.ClockGettime(linux.CLOCK_BOOTTIME, &now); err != nil {
		return Moment{}, err
	}
	return Moment{host, uint64(time.Duration(now.Nano()) / tick)}, nil
}

// Saw reports whether the process with this PID already ran at m.
func (m Moment) Saw(pid int) bool {
	now, err := Now()
	if err != nil || now.Host != m.Host || now.Ticks < m.Ticks {
		return false
	}
	s, err := readStat(pid)
	return err == nil && s.live() && s.Start <= m.Ticks
}
