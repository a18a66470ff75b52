package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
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
		s.Restored.Error = text(err)
	case j.Expired:
		err = j.expire(ctx)
		s.Expired = err == nil
	default:
		err = j.save(ctx)
		s.Error = text(err)
		if since := time.Since(s.Tested).Abs(); err == nil && (since > testEvery || s.TestError != "" && since > retestEvery) {
			err = j.maintain(ctx)
			s.Tested, s.TestError = time.Now().UTC(), text(err)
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

func (j *job) room() int64 { return j.diskOf(workDir(j.Entry)).spare }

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
func (j *job) latest(ctx context.Context) (in restic.Repository, latest restic.Snapshot, _ error) {
	for _, password := range j.Passwords {
		switch s, err := j.repository(password).Latest(ctx); {
		case err != nil && !errors.Is(err, restic.ErrNoRepository): // it may have the newest
			return in, latest, err
		case s.Time.After(latest.Time):
			in, latest = j.repository(password), s
		}
	}
	return in, latest, nil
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
	if err != nil {
		return err
	}
	taken, err := j.capture(ctx)
	if err != nil {
		return fmt.Errorf("it cannot be copied at one instant: %w", err)
	}
	if taken.Files == 0 {
		if _, last, err := j.latest(ctx); err != nil || last.HasFiles() {
			return cmp.Or(err, errEmpty)
		}
	}
	if err := repo.Save(ctx, restic.Source{Name: mirror.Data, Claim: j.Claim, At: taken.At, Empty: taken.Files == 0}, parent); err != nil {
		return err
	}
	j.state.Copied, j.state.Paused = taken.At.UTC(), taken.Paused.Seconds()
	return nil
}

// capture brings the mirror to one instant.
func (j *job) capture(ctx context.Context) (mirror.Result, error) {
	dir := workDir(j.Entry)
	if !ondisk.Exists(filepath.Join(dir, mirror.Data)) && !mirror.HasReflinks(dir) && usage(j.Path) > j.room() {
		return mirror.Result{}, mirror.ErrNoRoom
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

// maintain tests the latest copy, and then removes old ones.
func (j *job) maintain(ctx context.Context) error {
	repo := j.repository(j.Passwords[0])
	if err := repo.Test(ctx); err != nil {
		return err
	}
	err := repo.Thin(ctx, j.Daily)
	for _, former := range j.Passwords[1:] {
		err = errors.Join(err, j.repository(former).Expire(ctx, time.Now().AddDate(0, 0, -j.Daily)))
	}
	return err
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

// restore creates the volume's directory from its latest copy, unless it exists. The kubelet mounts no local volume
// whose directory is missing.
func (j *job) restore(ctx context.Context) error {
	if ondisk.Exists(j.Path) {
		return nil
	}
	if err := errors.Join(mirror.Remove(workDir(j.Entry)), j.prepare()); err != nil {
		return err
	}
	repo, s, err := j.latest(ctx)
	if err != nil || s.ID == "" {
		return cmp.Or(err, errNoCopy)
	}
	if size, err := repo.Size(ctx, s); err != nil || size > j.room() {
		return cmp.Or(err, fmt.Errorf("it needs %d MiB, and the disk can spare %d", size>>20, max(0, j.room()>>20)))
	}
	aside := filepath.Join(repo.Dir, "restore")
	defer func() { _, _ = mounts.RemoveAll(aside) }() // the next restore begins with that, too
	if err := errors.Join(repo.Restore(ctx, s, aside), mirror.SyncDisk(repo.Dir)); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(aside, mirror.Data), j.Path); err != nil {
		return err
	}
	j.state.Restored.From, j.state.Copied, j.state.Error = s.Time.UTC(), s.Time.UTC(), ""
	return atomicfile.SyncDir(filepath.Dir(j.Path))
}
