package node

import (
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/kube/eviction"
	"github.com/hactl/hactl/internal/volumes"
)

// disk is a filesystem.
type disk struct {
	device uint64
	spare  int64 // the bytes that can be written before it is short; negative: it is
	margin int64 // the part of them that is left for restic's cache and temporary files
}

// diskOf returns the disk of dir; zero: it is unknown. A disk is short some way before the kubelet evicts pods, since a
// deletion takes its time.
func diskOf(dir string) disk {
	var st unix.Stat_t
	var fs unix.Statfs_t
	if unix.Stat(dir, &st) != nil || unix.Statfs(dir, &fs) != nil {
		return disk{}
	}
	percent := int64(fs.Blocks) * int64(fs.Bsize) / 100
	return disk{uint64(st.Dev), int64(fs.Bavail)*int64(fs.Bsize) - max(eviction.Reserve(dir), 3*percent) - 2*percent, min(2*percent, 256<<20)}
}

// usage returns how many bytes dir takes on its disk, as far as it can be read.
func usage(dir string) (bytes int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			bytes += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return nil
	})
	return bytes
}

// hasFiles reports whether a copy of dir would have more than directories. What cannot be read may be a file.
func hasFiles(dir string) bool {
	return filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && d.Type()&^fs.ModeSymlink == 0 {
			return fs.ErrExist
		}
		return err
	}) != nil
}

// survey returns the report that follows the last one. It gives up as few deleted volumes as their disks need, the oldest first.
func survey(spec volumes.Spec, last volumes.Report, diskOf func(string) disk, now time.Time) volumes.Report {
	next, freed := last, map[uint64]int64{}
	next.Volumes = map[string]volumes.State{}
	for _, v := range slices.SortedStableFunc(slices.Values(spec.Volumes), func(a, b volumes.Entry) int { return a.Deleted.Compare(b.Deleted) }) {
		s := last.Volumes[v.Name]
		stillEmpty := v.Copy && s.Missing && !hasFiles(v.Path)
		gone := v.Copy && !ondisk.Exists(v.Path)
		s.Missing = gone || stillEmpty
		if v.Deleted.IsZero() {
			s.Bytes, s.GiveUp = 0, false
		} else {
			if s.Bytes == 0 {
				s.Bytes = usage(v.Path)
			}
			d := diskOf(filepath.Dir(v.Path))
			if !s.GiveUp && d.spare+freed[d.device] < 0 {
				s.GiveUp, next.GivenUp, next.GivenUpAt = true, v.Claim, now.UTC()
			}
			freed[d.device] += s.Bytes
		}
		next.Volumes[v.Name] = s
	}
	return next
}
