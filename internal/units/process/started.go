package process

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

// tick is the unit of the times in /proc/PID/stat. It is the same on every architecture that Go
// supports.
const tick = time.Second / 100

// Started returns when a process started, according to the present wall clock.
func Started(pid int) (time.Time, error) {
	s, err := readStat(pid)
	if err != nil {
		return time.Time{}, err
	}
	return s.started()
}

// ChildStarted returns when the oldest living child of a process started, or zero if there is none.
func ChildStarted(pid int) (time.Time, error) {
	all, err := scan()
	if err != nil {
		return time.Time{}, err
	}
	var oldest stat
	for _, s := range all {
		older := oldest.PID == 0 || s.Start < oldest.Start
		if s.PPID == pid && s.live() && older {
			oldest = s
		}
	}
	if oldest.PID == 0 {
		return time.Time{}, nil
	}
	return oldest.started()
}

func (s stat) started() (time.Time, error) {
	var now unix.Timespec
	if err := unix.ClockGettime(linux.CLOCK_BOOTTIME, &now); err != nil {
		return time.Time{}, err
	}
	return time.Now().Add(time.Duration(s.Start)*tick - time.Duration(now.Nano())), nil
}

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
