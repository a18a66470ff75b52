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
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/restic"
)

var errEmptied = errors.New("its copies have vanished from the destination")

func (j *job) repository(password string) restic.Repository {
	return restic.Repository{Store: j.Store, Volume: j.Name, Password: password, Dir: workDir(j.Entry)}
}

// prepare makes the work directory, and refuses a share that is not mounted.
func (j *job) prepare() error {
	if err := errors.Join(os.MkdirAll(filepath.Dir(j.Path), 0o755), os.MkdirAll(workDir(j.Entry), 0o700)); err != nil || !filepath.IsAbs(j.URL) {
		return err
	}
	return j.checkShare()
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
	return fmt.Errorf("%w: the latest copy, of %s, is of another one. "+
		"To take that copy, run on the node: mv %s %[3]s.old, and then: hactl volume restore --all. To keep the directory: touch %s",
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
	if err == nil {
		j.noteRepository(repo, parent)
	}
	last = parent
	if err == nil && len(j.Passwords) > 1 {
		_, last, err = j.latest(ctx)
		parent.Time = last.Time // the new copy must follow that one, too
	}
	return parent, last, cmp.Or(err, j.checkCurrent(last))
}

// noteRepository notices if the copies have vanished from the repository. Another destination or recovery key rightly begins without any.
func (j *job) noteRepository(repo restic.Repository, latest restic.Snapshot) {
	s, now := &j.state, time.Now().UTC()
	switch u := &s.Upkeep; {
	case u.Repository != repo.Digest():
		*u = volumes.Upkeep{Repository: repo.Digest(), Since: now}
		if s.TestError != "" { // it may be about the former repository
			s.Tested = time.Time{}
		}
	case latest.ID == "" && s.Copied.After(u.Since):
		*u = volumes.Upkeep{Repository: u.Repository, Since: u.Since, Emptied: now}
		s.Tested, s.TestError = time.Time{}, text(j.checkEmptied())
	}
}

// checkEmptied fails for some days after the copies have vanished.
func (j *job) checkEmptied() error {
	at := j.state.Upkeep.Emptied
	if time.Since(at).Abs() > emptiedFor {
		return nil
	}
	return fmt.Errorf("%w, so none is older than %s; unless you have renamed its folder there, find out what has deleted them. This warning ends by itself",
		errEmptied, at.Format(time.RFC3339))
}
