package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/volumes/restic"
)

func (j *job) repository(password string) restic.Repository {
	return restic.Repository{Store: j.Store, Volume: j.Name, Password: password, Dir: workDir(j.Entry)}
}

// prepare makes the work directory, and refuses a share that is not mounted.
func (j *job) prepare() error {
	if err := errors.Join(os.MkdirAll(filepath.Dir(j.Path), 0o755), os.MkdirAll(workDir(j.Entry), 0o700)); err != nil || !filepath.IsAbs(j.URL) {
		return err
	}
	if share := j.diskOf(j.URL).device; share == 0 || share == j.diskOf("/").device || share == j.diskOf(workDir(j.Entry)).device {
		return fmt.Errorf("%s is missing, or on this node's own disk: mount the share there", j.URL)
	}
	return nil
}

// latest returns the newest copy under any recovery key.
func (j *job) latest(ctx context.Context) (restic.Repository, restic.Snapshot, error) {
	return j.latestAt(ctx, time.Time{})
}

func (j *job) latestAt(ctx context.Context, at time.Time) (in restic.Repository, latest restic.Snapshot, _ error) {
	for _, password := range j.Passwords {
		switch s, err := j.repository(password).LatestAt(ctx, at); {
		case err != nil && !errors.Is(err, restic.ErrNoRepository): // it may have the newest
			return in, latest, err
		case s.Time.After(latest.Time):
			in, latest = j.repository(password), s
		}
	}
	return in, latest, nil
}

// successorMark names a file which says that the directory continues another one's copy.
func (j *job) successorMark(s restic.Snapshot) string {
	return fmt.Sprintf("%s.follows-%.8s", j.Path, s.ID)
}

// checkCurrent refuses a directory that the volume has left, as when the control plane has gone back to before a move.
func (j *job) checkCurrent(latest restic.Snapshot) error {
	if latest.ID == "" || latest.Of(filepath.Base(j.Path)) || ondisk.Exists(j.successorMark(latest)) {
		return nil
	}
	return fmt.Errorf("%w: the latest copy, of %s, is of another one. To take that copy, run on the node: mv %s %[3]s.old, and then: hactl volume restore --all. To keep the directory: touch %s",
		errStale, latest.Time.UTC().Format(time.RFC3339), j.Path, j.successorMark(latest))
}

// openRepository makes the repository ready for a copy. It returns the copy's parent there, and the last copy under any recovery key.
func (j *job) openRepository(ctx context.Context) (parent, last restic.Snapshot, _ error) {
	if err := j.prepare(); err != nil {
		return parent, last, err
	}
	repo := j.repository(j.Passwords[0])
	parent, err := repo.Latest(ctx)
	if errors.Is(err, restic.ErrNoRepository) {
		err = repo.Init(ctx)
	}
	last = parent
	if err == nil && len(j.Passwords) > 1 {
		_, last, err = j.latest(ctx)
		parent.Time = last.Time // the new copy must follow that one, too
	}
	return parent, last, cmp.Or(err, j.checkCurrent(last))
}
