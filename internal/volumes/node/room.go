package node

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/mirror"
)

// settleTime is how long a disk's free space must have stopped rising after a deletion. XFS and btrfs free blocks later.
const settleTime = time.Minute

// freeing is a disk on which something was deleted.
type freeing struct {
	since time.Time // the deletion, or the last rise
	spare int64
}

// look updates the report. A short disk first loses its mirrors, which can be made again. It only gives up a deleted
// volume if it is still short when their room has become free.
func (a *agent) look(now time.Time) {
	needed := map[string]bool{}
	for _, v := range a.spec.Volumes {
		a.parents[filepath.Dir(v.Path)], needed[workDir(v)] = true, v.Copy
	}
	keptIsGone := false
	for name, s := range a.report.Volumes {
		listed := slices.ContainsFunc(a.spec.Volumes, func(v volumes.Entry) bool { return v.Name == name && !v.Deleted.IsZero() })
		if s.Bytes > 0 && !listed {
			keptIsGone = true
		}
	}
	for parent := range a.parents {
		deletes := a.sweep(parent, needed, now)
		d := a.diskOf(parent)
		last := a.freeing[d.device]
		stillRises := now.Sub(last.since) < settleTime && d.spare > last.spare
		if deletes || keptIsGone || stillRises {
			a.freeing[d.device] = freeing{now, d.spare}
		}
	}
	a.report = survey(a.spec, a.report, func(dir string) disk {
		d := a.diskOf(dir)
		if now.Sub(a.freeing[d.device].since) < settleTime {
			d.spare = max(d.spare, 0)
		}
		return d
	}, now)
}

// sweep removes the mirrors that are not needed, and all on a short disk, and reports whether there were any. It ends
// the tasks that use them.
func (a *agent) sweep(parent string, needed map[string]bool, now time.Time) (found bool) {
	short := a.diskOf(parent).spare < 0
	entries, _ := os.ReadDir(filepath.Join(parent, workName)) // it may not exist
	for _, e := range entries {
		dir := filepath.Join(parent, workName, e.Name())
		_, err := os.Lstat(filepath.Join(dir, mirror.Data))
		t, hasMirror := a.taskIn(dir), err == nil
		switch {
		case t != nil && short && hasMirror && !t.restores(): // a restore has made sure of its room
			a.callOff(t, now)
			found = true
		case t != nil:
		case short || !needed[dir]:
			if mirror.Remove(dir) == nil && hasMirror { // or else the next sweep tries again
				found = true
				_ = mirror.SyncDisk(parent) // btrfs frees nothing before its next commit
			}
		}
	}
	return found
}

// callOff ends a task until its volumes' next period, and has status say why.
func (a *agent) callOff(t *task, now time.Time) {
	t.cancel()
	for _, j := range t.jobs {
		a.tried[j.Name] = now
		if s, known := a.report.Volumes[j.Name]; known {
			s.Error = errShort.Error()
			a.report.Volumes[j.Name] = s
		}
	}
}

func (a *agent) taskIn(dir string) *task {
	for _, t := range a.running {
		if slices.ContainsFunc(t.jobs, func(j *job) bool { return workDir(j.Entry) == dir }) {
			return t
		}
	}
	return nil
}
