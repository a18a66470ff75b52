package repair

import (
	"context"
	"fmt"
	"syscall"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/watchdog"
)

const diskNotice = "disk:"

// disks returns a notice for each file system to which a master writes, etcd's first.
func (w *Watchdog) disks(l layout.Layout, percent int) []watchdog.Notice {
	if percent <= 0 {
		return nil
	}
	var notices []watchdog.Notice
	seen := map[uint64]bool{}
	for _, dir := range []string{l.EtcdData(), l.State(), l.Logs(), l.Kubernetes()} {
		var st syscall.Stat_t
		if syscall.Stat(dir, &st) == nil {
			if seen[uint64(st.Dev)] {
				continue
			}
			seen[uint64(st.Dev)] = true
		}
		notices = append(notices, watchdog.Notice{Name: diskNotice + dir, Reason: watchdog.DiskLow, Check: w.diskCheck(dir, percent)})
	}
	return notices
}

// diskCheck returns an error while less than percent of dir's file system is free. After that, it
// returns one until a fifth more than percent is free.
func (w *Watchdog) diskCheck(dir string, percent int) health.Check {
	low := false
	return func(context.Context) error {
		var fs syscall.Statfs_t
		if err := syscall.Statfs(dir, &fs); err != nil {
			if err == syscall.ENOENT {
				return nil // not created yet
			}
			w.space.Delete(diskNotice + dir)
			return fmt.Errorf("%s: %w", dir, err)
		}
		low = diskLow(low, fs.Bavail, fs.Blocks, percent)
		if !low {
			return nil
		}
		block := uint64(fs.Bsize)
		space := status.NoticeFacts{FreeMiB: int(fs.Bavail * block >> 20), SizeMiB: int(fs.Blocks * block >> 20)}
		w.space.Store(diskNotice+dir, space)
		return fmt.Errorf("%d MiB of %d are free at %s, less than %d %%", space.FreeMiB, space.SizeMiB, dir, percent)
	}
}

// diskLow reports whether too little space is free; was is its last result.
func diskLow(was bool, free, total uint64, percent int) bool {
	limit := uint64(percent) * 10
	if was {
		limit += limit / 5
	}
	return total > 0 && free*1000 < total*limit
}
