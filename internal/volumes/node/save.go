package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/volumes/mirror"
	"github.com/hactl/hactl/internal/volumes/restic"
)

func (j *job) save(ctx context.Context) error {
	parent, last, err := j.openRepository(ctx) // no pod is paused while the store is down
	if err != nil {
		return err
	}
	repo := j.repository(j.Passwords[0])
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
func (j *job) capture(ctx context.Context) (_ captured, err error) {
	dir := workDir(j.Entry)
	if !ondisk.Exists(filepath.Join(dir, mirror.Data)) && !mirror.HasReflinks(dir) && usage(j.Path) > j.room() {
		return captured{}, mirror.ErrNoSpace
	}
	u, err := mirror.Mirror{Source: j.Path, Dir: dir, Room: j.room}.Open()
	if err != nil {
		return captured{}, err
	}
	defer func() { err = errors.Join(err, u.Close()) }()
	for range 2 {
		if err := u.CatchUp(ctx); err != nil || u.Still() {
			return captured{Result: u.Result}, err
		}
	}
	began := time.Now()
	err = mirror.Pause{Groups: j.groups(), Limit: j.MaxPause, Record: j.record}.During(ctx, u.Finish)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("its pods would be paused for more than %v: raise addons.storage.backup.maxPause, or put the volumes on XFS or btrfs", j.MaxPause)
	}
	return captured{u.Result, time.Since(began)}, err
}

type captured struct {
	mirror.Result
	Paused time.Duration
}
