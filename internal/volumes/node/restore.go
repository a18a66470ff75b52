package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/volumes/mirror"
	"github.com/hactl/hactl/internal/volumes/restic"
)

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
