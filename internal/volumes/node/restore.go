package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/mirror"
	"github.com/hactl/hactl/internal/volumes/restic"
)

// restore creates the volume's directory from its latest copy, or the one in RestoreSet, unless it has its data. The kubelet
// mounts no local volume whose directory is missing.
func (j *job) restore(ctx context.Context) error {
	if err := j.prepare(); err != nil {
		return err
	}
	repo, latest, err := j.latest(ctx)
	switch {
	case err != nil:
		return err
	case !j.RestoreAt.IsZero():
		return j.rollBack(ctx, latest)
	case j.hasData(latest):
		j.noteLatest(latest)
		return j.checkCurrent(latest)
	case latest.ID == "":
		return errNoCopy
	}
	s := latest
	if j.RestoreSet != "" {
		if repo, s, err = j.copyInSet(ctx); err != nil {
			return err
		}
	}
	if ondisk.Exists(j.Path) { // a pod may yet write to it
		if err := os.Rename(j.Path, fmt.Sprintf("%s.empty-%d", j.Path, time.Now().Unix())); err != nil {
			return err
		}
	}
	return j.install(ctx, repo, s, latest)
}

// hasData reports whether the directory needs no restore.
func (j *job) hasData(latest restic.Snapshot) bool {
	if !latest.HasFiles() {
		return ondisk.Exists(j.Path)
	}
	return ondisk.Exists(j.Path) && hasFiles(j.Path)
}

// eachRecent calls visit for the recent copies under each recovery key.
func (j *job) eachRecent(ctx context.Context, visit func(restic.Repository, restic.Snapshot)) error {
	for _, password := range j.Passwords {
		recent, err := j.repository(password).Recent(ctx)
		if err != nil && !errors.Is(err, restic.ErrNoRepository) {
			return err
		}
		for _, s := range recent {
			visit(j.repository(password), s)
		}
	}
	return nil
}

func (j *job) copyInSet(ctx context.Context) (in restic.Repository, found restic.Snapshot, _ error) {
	err := j.eachRecent(ctx, func(r restic.Repository, s restic.Snapshot) {
		if s.Set() == j.RestoreSet {
			in, found = r, s
		}
	})
	if err == nil && found.ID == "" {
		err = fmt.Errorf("%w in the set %s", errNoCopy, j.RestoreSet)
	}
	return in, found, err
}

// ownerInSet returns what was stored with the copy in RestoreSet; nil: nothing.
func (j *job) ownerInSet(ctx context.Context) (owner *volumes.OwnerStatus, _ error) {
	repo, s, err := j.copyInSet(ctx)
	if err == nil {
		err = repo.Note(ctx, s, &owner)
	}
	return owner, err
}

// list says what a restore could take. It changes nothing.
func (j *job) list(ctx context.Context) (volumes.Listing, error) {
	l := volumes.Listing{ID: j.Restore}
	var latest restic.Snapshot
	err := j.prepare()
	if err == nil {
		err = j.eachRecent(ctx, func(_ restic.Repository, s restic.Snapshot) {
			l.Copies = append(l.Copies, volumes.Copy{At: s.Time.UTC(), Set: s.Set()})
			if s.Time.After(latest.Time) {
				latest = s
			}
		})
	}
	if err == nil && j.RestoreSet != "" {
		l.Owner, err = j.ownerInSet(ctx)
	}
	slices.SortFunc(l.Copies, func(a, b volumes.Copy) int { return b.At.Compare(a.At) })
	l.At, l.Present = time.Now().UTC(), j.hasData(latest)
	j.noteLatest(latest)
	return l, err
}

// noteLatest corrects a state that has come out of a backup of the control plane.
func (j *job) noteLatest(s restic.Snapshot) {
	if s.Time.After(j.state.Copied) {
		j.state.Copied, j.state.Paused, j.state.Set, j.state.FormerSet = s.Time.UTC(), 0, s.Set(), ""
	}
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
	j.state.Copied, j.state.Error = time.Time{}, ""
	j.noteLatest(s)
	j.state.Restored.From, j.state.Restored.At = s.Time.UTC(), time.Now().UTC()
	j.state.Origin = volumes.Origin{Set: s.Set(), RestoredAt: j.state.Restored.At}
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
