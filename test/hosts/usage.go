package hosts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/prometheus/procfs"
	"github.com/prometheus/procfs/blockdevice"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/hosts/internal/labdir"
)

// Usage is what some processes have used so far, including their children that have ended.
type Usage struct {
	CPU     time.Duration
	Memory  uint64 // the present proportional set size, in bytes
	Written uint64 // bytes of the page cache that they have made dirty
	Sent    uint64 // bytes on the lab's network; only known for a whole host
}

// WholeHost is the key of a host's total among its units.
const WholeHost = "all"

// podsUnit is the unit to which the pods count, also where they have groups of their own.
const podsUnit = "containerd.service"

// Usage returns what the host has used, by systemd unit. Pods count as containerd.service. It runs nothing in the host.
func (h *Host) Usage(ctx context.Context) (map[string]Usage, error) {
	lab, err := labdir.Group(h.lab.state.Cgroup)
	if err != nil {
		return nil, err
	}
	units := map[string]Usage{}
	total, errGroup := groupUsage(lab.Sub(h.name).Sub("payload"), units)
	total.Sent, err = h.sent(ctx)
	units[WholeHost] = total
	return units, errors.Join(errGroup, err)
}

// DiskWritten returns how many bytes the block device below the lab has received, from anybody. Unlike Usage.Written,
// it includes the file system's journal, and does not count a large folio whole for a small change.
func (l *Lab) DiskWritten() (uint64, error) {
	var dir unix.Stat_t
	if err := unix.Stat(l.Dir(), &dir); err != nil {
		return 0, err
	}
	proc, err := blockdevice.NewDefaultFS()
	if err != nil {
		return 0, err
	}
	disks, err := proc.ProcDiskstats()
	for _, d := range disks {
		if unix.Mkdev(d.MajorNumber, d.MinorNumber) == dir.Dev {
			return 512 * d.WriteSectors, nil
		}
	}
	return 0, cmp.Or(err, fmt.Errorf("%s is not directly on a block device", l.Dir()))
}

func (h *Host) sent(ctx context.Context) (uint64, error) {
	status, err := h.Status(ctx)
	if err != nil {
		return 0, err
	}
	leader, err := procfs.NewFS(fmt.Sprintf("/proc/%d/root/proc/%d", h.lab.state.KeeperPID, status.Leader))
	if err != nil {
		return 0, err
	}
	devices, err := leader.NetDev()
	return devices["host0"].TxBytes, err
}

// groupUsage returns the usage of a group with all below it, and adds the units among them to the map.
func groupUsage(g labdir.Cgroup, units map[string]Usage) (u Usage, err error) {
	stat, errStat := os.ReadFile(filepath.Join(string(g), "cpu.stat"))
	pids, errProcs := g.Procs()
	entries, errDir := os.ReadDir(string(g))
	if err := cmp.Or(errStat, errProcs, errDir); err != nil {
		return u, err
	}
	var microseconds int64
	if _, err := fmt.Sscanf(string(stat), "usage_usec %d", &microseconds); err != nil {
		return u, fmt.Errorf("cpu.stat of %s: %w", g, err)
	}
	u.CPU = time.Duration(microseconds) * time.Microsecond
	for _, pid := range pids {
		if err := u.addProcess(pid); errors.Is(err, fs.ErrPermission) { // other errors mean that it has just ended
			return u, err
		}
	}
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		below, err := groupUsage(g.Sub(e.Name()), units)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return u, err
		}
		u.Memory, u.Written = u.Memory+below.Memory, u.Written+below.Written
		switch name := e.Name(); {
		case name == "kubepods", name == podsUnit:
			sum := units[podsUnit]
			units[podsUnit] = Usage{CPU: sum.CPU + below.CPU, Memory: sum.Memory + below.Memory, Written: sum.Written + below.Written}
		case filepath.Ext(name) == ".service", filepath.Ext(name) == ".scope":
			units[name] = below
		}
	}
	return u, nil
}

func (u *Usage) addProcess(pid string) error {
	id, err := strconv.Atoi(pid)
	if err != nil {
		return err
	}
	p, err := procfs.NewProc(id)
	if err != nil {
		return err
	}
	io, errIO := p.IO()
	memory, errMemory := p.ProcSMapsRollup()
	u.Memory, u.Written = u.Memory+memory.Pss, u.Written+io.WriteBytes
	return errors.Join(errIO, errMemory)
}
