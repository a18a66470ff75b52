package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// The disk measurement: as many synced writes, with the size of a typical etcd entry, as fit into
// fsyncTime.
const (
	fsyncWrites = 200
	fsyncBytes  = 8 << 10
	fsyncTime   = 2 * time.Second
	// fsyncHung is when a write that does not return counts as a problem.
	fsyncHung = 10 * time.Second
)

// measureFsync measures synced writes where dir is or will be. Its file has no name, so nothing
// is left behind.
func measureFsync(ctx context.Context, dir string, writes int, most time.Duration) Fsync {
	where := existing(dir)
	got := make(chan Fsync, 1)
	go func() { got <- fsyncs(ctx, where, writes, most) }() // a dead disk may never answer
	select {
	case f := <-got:
		return f
	case <-ctx.Done():
		return Fsync{Dir: where, Err: ctx.Err()}
	case <-time.After(most + fsyncHung):
		return Fsync{Dir: where, Err: fmt.Errorf("a synced write takes more than %v", fsyncHung)}
	}
}

func fsyncs(ctx context.Context, dir string, writes int, most time.Duration) Fsync {
	out := Fsync{Dir: dir, Err: ctx.Err()}
	if out.Err != nil { // the caller has stopped waiting
		return out
	}
	file, err := os.CreateTemp(dir, ".hactl-preflight-*")
	if err != nil {
		out.Err = err
		return out
	}
	defer file.Close()
	if out.Err = os.Remove(file.Name()); out.Err != nil {
		return out
	}
	var st unix.Statfs_t
	if err := unix.Fstatfs(int(file.Fd()), &st); err == nil && int64(st.Type) == linux.TMPFS_MAGIC { //nolint:unconvert // its type differs between machines
		out.FS = "tmpfs"
	}
	// Like etcd's log, the file is preallocated, so that a write changes no metadata. Not every
	// file system supports that.
	size := int64(writes) * fsyncBytes
	if err := linux.Fallocate(int(file.Fd()), 0, 0, size); err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
		out.Err = fmt.Errorf("take %d KiB: %w", size>>10, err)
		return out
	}
	out.Err = file.Sync()
	buf := make([]byte, fsyncBytes)
	var took []time.Duration
	begin := time.Now()
	inTime := func() bool { return len(took) == 0 || time.Since(begin) < most }
	for out.Err == nil && len(took) < writes && ctx.Err() == nil && inTime() {
		sent := time.Now()
		if _, out.Err = file.WriteAt(buf, int64(len(took))*fsyncBytes); out.Err == nil {
			out.Err = linux.Fdatasync(int(file.Fd()))
		}
		took = append(took, time.Since(sent))
	}
	if out.Err == nil && len(took) == 0 {
		out.Err = ctx.Err()
	}
	out.Writes = len(took)
	out.P99, out.Max = percentile99(took)
	return out
}

// percentile99 returns the time that 99 of 100 writes did not exceed, and the longest.
func percentile99(took []time.Duration) (p99, longest time.Duration) {
	if len(took) == 0 {
		return 0, 0
	}
	sorted := slices.Sorted(slices.Values(took))
	return sorted[(len(sorted)*99+99)/100-1], sorted[len(sorted)-1]
}

const (
	logsNeed = 1 << 30 // for a master's logs, including rotated ones
	// walNeed is for etcd's log and snapshots: five of each (max-wals), with 64 MiB for each log
	// file and one more that is preallocated.
	walNeed      = 512 << 20
	minEtcdSpace = 1 << 30
	minLogSpace  = 64 << 20
)

// lookVolumes examines the file systems of the master's current or future directories.
func lookVolumes(l layout.Layout, c *config.Cluster) []Volume {
	quota := uint64(config.Default().Etcd.Quota)
	if c != nil {
		quota = uint64(c.Etcd.Quota)
	}
	etcd := 2*quota + walNeed
	var out []Volume
	byDevice := map[uint64]int{}
	for _, d := range []struct {
		path        string
		need, least uint64
	}{
		{l.EtcdData(), etcd, min(etcd, minEtcdSpace)},
		{l.Logs(), logsNeed, minLogSpace},
	} {
		dev, v := lookVolume(existing(d.path))
		i, known := byDevice[dev]
		if v.Err != nil || !known {
			i = len(out)
			out = append(out, v)
			if v.Err == nil {
				byDevice[dev] = i
			}
		}
		out[i].Paths = append(out[i].Paths, d.path)
		out[i].Need += d.need
		out[i].Least += d.least
		if d.path == l.EtcdData() {
			out[i].Own, _ = usage(d.path) // unreadable files count as nothing, which is the stricter choice
		}
	}
	return out
}

func lookVolume(dir string) (device uint64, v Volume) {
	var st unix.Stat_t
	if v.Err = unix.Stat(dir, &st); v.Err != nil {
		return 0, v
	}
	var fs unix.Statfs_t
	if v.Err = unix.Statfs(dir, &fs); v.Err != nil {
		return 0, v
	}
	v.Free = fs.Bavail * uint64(fs.Bsize) //nolint:gosec // a block's size is positive
	v.Size = fs.Blocks * uint64(fs.Bsize) //nolint:gosec // likewise
	v.ReadOnly = fs.Flags&linux.ST_RDONLY != 0
	return uint64(st.Dev), v //nolint:unconvert // its type differs between machines
}

// usage returns how much disk space the files below dir use.
func usage(dir string) (uint64, error) {
	total := uint64(0)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		var st unix.Stat_t
		if err := unix.Lstat(path, &st); err != nil {
			return err
		}
		total += uint64(st.Blocks) * 512 //nolint:gosec // never negative
		return nil
	})
	return total, err
}
