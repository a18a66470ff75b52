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
	errSparse = errors.New("a restore would fill the holes of its sparse files")
)

func workDir(v volumes.Entry) string { return filepath.Join(filepath.Dir(v.Path), workName, v.Name) }

// job is the next piece of work for a volume.
type job struct {
	volumes.Entry
	volumes.Backup
	state  volumes.State
	diskOf func(string) disk
	groups func() []string // the cgroups of its writers
	record string          // see mirror.Pause
}

// run does the job, and notes the result in its state.
func (j *job) run(ctx context.Context) (err error) {
	s := &j.state
	switch {
	case j.Restore != "":
		s.Restored = volumes.Restored{ID: j.Restore}
		err = j.restore(ctx)
		s.Restored.Error, s.Missing = text(err), s.Missing && err != nil
	case j.Expired:
		err = j.expire(ctx)
		s.Expired = err == nil
	default:
		err = j.save(ctx)
		s.Error, s.Missing = text(err), errors.Is(err, errEmpty)
		if j.maintenanceDue() {
			err = errors.Join(err, j.maintain(ctx))
		}
	}
	return err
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
