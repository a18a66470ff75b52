package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/mirror"
	"github.com/hactl/hactl/internal/volumes/restic"
)

const (
	workName               = ".hactl" // beside the volumes, so that reflinks and renames work
	testEvery, retestEvery = 24 * time.Hour, time.Hour
)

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
		broken := s.TestError != "" && !strings.HasPrefix(s.TestError, errSparse.Error())
		if since := time.Since(s.Tested).Abs(); since > testEvery || broken && since > retestEvery {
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

func (j *job) repository(password string) restic.Repository {
	return restic.Repository{Store: j.Store, Volume: j.Name, Password: password, Dir: workDir(j.Entry)}
}

func (j *job) room() int64 {
	d := j.diskOf(workDir(j.Entry))
	return d.spare - d.margin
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

func (j *job) save(ctx context.Context) error {
	if err := j.prepare(); err != nil {
		return err
	}
	repo := j.repository(j.Passwords[0])
	parent, err := repo.Latest(ctx) // no pod is paused while the store is down
	if errors.Is(err, restic.ErrNoRepository) {
		err = repo.Init(ctx)
	}
	last := parent
	if err == nil && len(j.Passwords) > 1 {
		_, last, err = j.latest(ctx)
		parent.Time = last.Time // the new copy must follow that one, too
	}
	if err := cmp.Or(err, j.checkCurrent(last)); err != nil {
		return err
	}
	taken, err := j.capture(ctx)
	if err != nil {
		return fmt.Errorf("it cannot be copied at one instant: %w", err)
	}
	if taken.Files == 0 && last.HasFiles() {
		return errEmpty
	}
	if err := repo.Save(ctx, restic.Source{Name: mirror.Data, Claim: j.Claim, Origin: filepath.Base(j.Path), At: taken.At, Empty: taken.Files == 0}, parent); err != nil {
		return err
	}
	_ = os.Remove(j.successorMark(last)) // if there is one, it means nothing any more
	j.state.Copied, j.state.Paused = taken.At.UTC(), taken.Paused.Seconds()
	return nil
}

// capture brings the mirror to one instant.
func (j *job) capture(ctx context.Context) (mirror.Result, error) {
	dir := workDir(j.Entry)
	if !ondisk.Exists(filepath.Join(dir, mirror.Data)) && !mirror.HasReflinks(dir) && usage(j.Path) > j.room() {
		return mirror.Result{}, mirror.ErrNoSpace
	}
	pause := func(ctx context.Context, do func(context.Context) error) error {
		err := mirror.Pause{Groups: j.groups(), Limit: j.MaxPause, Record: j.record}.During(ctx, do)
		if errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("its pods would be paused for more than %v: raise addons.storage.backup.maxPause, or put the volumes on XFS or btrfs", j.MaxPause)
		}
		return err
	}
	return mirror.Mirror{Source: j.Path, Dir: dir, Room: j.room, Pause: pause}.Update(ctx)
}

// maintain tests the latest copy, and notes the result. Old ones only go if it passes, and the last attempt to copy has worked.
func (j *job) maintain(ctx context.Context) error {
	repo, s, err := j.latest(ctx)
	if err != nil || s.ID == "" { // the copies report that, and the test stays due
		return err
	}
	if err = repo.Test(ctx, s); err == nil && j.state.Error == "" {
		err = j.thin(ctx)
	}
	if err == nil {
		err = j.checkFits(ctx, repo, s)
	}
	j.state.Tested, j.state.TestError = time.Now().UTC(), text(err)
	return err
}

func (j *job) thin(ctx context.Context) error {
	err := j.repository(j.Passwords[0]).ApplyRetention(ctx, j.Daily)
	for _, former := range j.Passwords[1:] {
		err = errors.Join(err, j.repository(former).Expire(ctx, time.Now().AddDate(0, 0, -j.Daily)))
	}
	return err
}

// checkFits fails if the latest copy could not be restored to this disk. restic 0.14 writes holes as zeros.
func (j *job) checkFits(ctx context.Context, repo restic.Repository, s restic.Snapshot) error {
	size, err := repo.Size(ctx, s)
	if err != nil || size <= j.room() || size <= max(0, j.room())+usage(j.Path)+usage(filepath.Dir(repo.Dir)) {
		return err
	}
	return fmt.Errorf("%w, and need %d MiB, which this disk lacks: make room, or plan to restore it by hand, with restore --sparse of restic 0.15 or later", errSparse, size>>20)
}

// expire removes the copies of a volume that has long been gone. They stay if only Kubernetes has forgotten it.
func (j *job) expire(ctx context.Context) error {
	if ondisk.Exists(j.Path) {
		return nil
	}
	err := j.prepare()
	for _, password := range j.Passwords {
		if err == nil {
			err = j.repository(password).Expire(ctx, j.Gone)
		}
	}
	return err
}

// restore creates the volume's directory from its latest copy, unless it has its data. The kubelet mounts no local volume
// whose directory is missing.
func (j *job) restore(ctx context.Context) error {
	if err := j.prepare(); err != nil {
		return err
	}
	repo, s, err := j.latest(ctx)
	switch exists := ondisk.Exists(j.Path); {
	case err != nil:
	case !j.RestoreAt.IsZero():
		return j.rollBack(ctx, s)
	case exists && (!s.HasFiles() || hasFiles(j.Path)):
		return j.checkCurrent(s)
	case exists: // a pod may yet write to it
		err = os.Rename(j.Path, fmt.Sprintf("%s.empty-%d", j.Path, time.Now().Unix()))
	case s.ID == "":
		err = errNoCopy
	}
	if err != nil {
		return err
	}
	return j.install(ctx, repo, s, s)
}

// rollBack restores the copy that was the latest at RestoreAt, whatever the directory has.
func (j *job) rollBack(ctx context.Context, latest restic.Snapshot) error {
	switch repo, s, err := j.latestAt(ctx, j.RestoreAt); {
	case err != nil:
		return err
	case s.ID == "":
		return fmt.Errorf("%w from %s or earlier", errNoCopy, j.RestoreAt.Format(time.RFC3339))
	case ondisk.Exists(j.replaced()) && ondisk.Exists(j.Path): // only the answer was lost
		return j.noteRestored(s)
	default:
		return j.install(ctx, repo, s, latest)
	}
}

// replaced is where the directory stays that a rollBack has replaced.
func (j *job) replaced() string { return fmt.Sprintf("%s.replaced-%.8s", j.Path, j.Restore) }

// install makes the copy s the volume's directory, whose next copy follows latest.
func (j *job) install(ctx context.Context, repo restic.Repository, s, latest restic.Snapshot) error {
	if err := j.makeRoom(ctx, repo, s); err != nil {
		return err
	}
	aside := filepath.Join(repo.Dir, "restore")
	defer func() { _, _ = mounts.RemoveAll(aside) }() // the next restore begins with that, too
	if err := errors.Join(repo.Restore(ctx, s, aside), mirror.SyncDisk(repo.Dir)); err != nil {
		return err
	}
	if !j.RestoreAt.IsZero() && ondisk.Exists(j.Path) {
		if err := os.Rename(j.Path, j.replaced()); err != nil {
			return err
		}
	}
	if !latest.Of(filepath.Base(j.Path)) {
		if err := atomicfile.Write(j.successorMark(latest), nil, 0o600); err != nil {
			return err
		}
	}
	if err := os.Rename(filepath.Join(aside, mirror.Data), j.Path); err != nil {
		return err
	}
	return j.noteRestored(s)
}

func (j *job) noteRestored(s restic.Snapshot) error {
	j.state.Restored.From, j.state.Copied, j.state.Error = s.Time.UTC(), s.Time.UTC(), ""
	j.state.Restored.At = time.Now().UTC()
	return atomicfile.SyncDir(filepath.Dir(j.Path))
}

// makeRoom removes the volume's mirror, and as many others as a restore needs.
func (j *job) makeRoom(ctx context.Context, repo restic.Repository, s restic.Snapshot) error {
	size, err := repo.Size(ctx, s)
	if err := errors.Join(err, mirror.Remove(repo.Dir), j.prepare()); err != nil {
		return err
	}
	others, err := os.ReadDir(filepath.Dir(repo.Dir))
	for _, e := range others {
		if e.Name() != j.Name && size > j.room() {
			err = errors.Join(err, mirror.Remove(filepath.Join(repo.Dir, "..", e.Name())))
		}
	}
	if size > j.room() {
		return errors.Join(fmt.Errorf("it needs %d MiB, and the disk can spare %d", size>>20, max(0, j.room()>>20)), err)
	}
	return nil
}
