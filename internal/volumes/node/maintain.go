package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/volumes/restic"
)

const (
	testEvery, retestEvery = 24 * time.Hour, time.Hour
	emptiedFor             = 3 * 24 * time.Hour // how long status reports it: beyond a weekend
)

// maintenanceDue reports whether it is time for maintain. A failed step is repeated after an hour, and then ever more rarely.
func (j *job) maintenanceDue() bool {
	wait := testEvery
	if failures := j.state.Upkeep.Failures; failures > 0 {
		wait = min(wait, retestEvery<<min(failures-1, 5))
	}
	return time.Since(j.state.Tested).Abs() > wait
}

// maintain checks the repository, and notes the result. Old copies only go if it passes, and the last attempt to copy has worked.
func (j *job) maintain(ctx context.Context) error {
	repo, s, err := j.latest(ctx)
	if err != nil || s.ID == "" { // the copies report that, and the test stays due
		return err
	}
	u := &j.state.Upkeep
	err = daily(&u.Checked, func() error { return j.check(ctx, repo) })
	if err == nil && j.state.Error == "" {
		err = daily(&u.Pruned, func() error { return j.thin(ctx) })
	}
	if err == nil {
		err = j.checkFits(ctx, repo, s)
	}
	if err == nil || errors.Is(err, errSparse) {
		u.Failures = 0
	} else {
		u.Failures++
	}
	err = errors.Join(j.checkEmptied(), restic.CheckVersion(ctx), err)
	j.state.Tested, j.state.TestError = time.Now().UTC(), strings.ReplaceAll(text(err), "\n", "; ")
	return err
}

// daily does a step, unless it has succeeded within a day.
func daily(succeeded *time.Time, step func() error) error {
	if time.Since(*succeeded).Abs() < testEvery {
		return nil
	}
	err := step()
	if err == nil {
		*succeeded = time.Now().UTC()
	}
	return err
}

// check reads the next part of the data. A damaged part remains the next one.
func (j *job) check(ctx context.Context, repo restic.Repository) error {
	err := repo.Check(ctx, j.state.Upkeep.Checks)
	if err == nil {
		j.state.Upkeep.Checks++
	}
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
	return fmt.Errorf("%w, and need %d MiB, which this disk lacks: make room, or plan to restore it by hand, with restore --sparse of restic 0.15 or later",
		errSparse, size>>20)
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
