package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hactl/hactl/internal/volumes"
)

const workName = ".hactl" // beside the volumes, so that reflinks and renames work

var (
	errEmpty  = errors.New("it has no files, but its last copy has, and so stays the latest; if that is right, create any file in it")
	errNoCopy = errors.New("it has no copy that this recovery key opens")
	errStale  = errors.New("its directory may be outdated")
	errShort  = errors.New("its disk is short of space, and so has no mirrors")
	errSparse = errors.New("a restore would fill the holes of its sparse files")
)

func workDir(v volumes.Entry) string { return filepath.Join(filepath.Dir(v.Path), workName, v.Name) }

// job is a task's work for one volume.
type job struct {
	volumes.Entry
	volumes.Backup
	diskOf  func(string) disk
	groups  func() []string             // the cgroups of its writers
	owner   func() *volumes.OwnerStatus // the latest that the masters have told; nil: none
	dropped latch                       // the volume is no longer as in Entry

	// Its results, which begin as the last ones.
	state   volumes.State
	backoff backoff
	listing volumes.Listing
	err     error
}

// latch is closed once, by one goroutine for another.
type latch struct {
	context.Context
	cancel context.CancelFunc
}

func newLatch() latch {
	ctx, cancel := context.WithCancel(context.Background())
	return latch{ctx, cancel}
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return fmt.Sprintf("%.1200s", err)
}

func (j *job) room() int64 {
	d := j.diskOf(workDir(j.Entry))
	return d.spare - d.margin
}
