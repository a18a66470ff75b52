package backups

import (
	"context"
	"encoding/json"
	"errors"
	"os/exec"
	"path"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/agent/supervise"
	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/exitcode"
)

// test starts a test restore in the background, unless one is already under way: it takes
// minutes, and backups must go on.
func (b *Scheduler) test(ctx context.Context) {
	if !b.testing.CompareAndSwap(false, true) {
		return
	}
	b.background.Go(func() {
		defer b.testing.Store(false)
		if err := supervise.Call(ctx, b.testRestore); err != nil && ctx.Err() == nil {
			b.Logger.Warn("cannot do a test restore of a backup", "err", err)
		}
	})
}

func (b *Scheduler) testRestore(ctx context.Context) error {
	release, err := b.Ledger.Lock(ctx, ledger.TestRestoring)
	if errors.Is(err, ledger.ErrBusy) {
		return nil
	}
	if err != nil {
		return err
	}
	defer release()
	ids, err := b.clusterIDs(ctx)
	if err != nil {
		return err
	}
	// Meanwhile other backups are made, and must not push this one out.
	if err := b.Ledger.Update(ctx, func(s *ledger.State) { s.Testing = s.Newest().Newest }); err != nil {
		return err
	}
	streams, err := b.Ledger.Streams(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	v, err := b.verifyNewest(ctx, ids, b.Plan.Continuous)
	proven := err == nil
	if b.Plan.Continuous && proven {
		err = checkTruncation(streams, b.Self.Name, v.Backup, v.To.Revision)
	} else if b.Plan.Continuous { // a spare only needs the full backup, which may be intact
		var alone error
		v, alone = b.verifyNewest(ctx, ids, false)
		proven = alone == nil
	}
	if ctx.Err() != nil {
		return nil
	}
	r := &ledger.TestRestore{At: began.UTC().Truncate(time.Second), Backup: v.Backup, Keys: v.Restored.Keys, Took: time.Since(began).Seconds()}
	if err != nil {
		r.Error = err.Error()
		r.Hint = exitcode.HintOf(err)
	}
	b.recordResult("rehearse", began, err)
	short, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return b.Ledger.Update(short, func(s *ledger.State) {
		s.TestRestore, s.Testing = r, ""
		if proven {
			s.Proven = path.Base(r.Backup)
		}
	})
}

// verified is the part of the command's result that matters here.
type verified struct {
	Backup   string
	To       struct{ Revision int64 }
	Restored struct {
		job.TestRestoreResult
		APIServer string
	}
}

// verifyNewest does a test restore of the newest backup with the first of the ids that has one.
func (b *Scheduler) verifyNewest(ctx context.Context, ids []string, withChanges bool) (v verified, err error) {
	var out []byte
	for _, id := range ids {
		out, err = b.verify(ctx, id, withChanges)
		if exitcode.ReasonOf(err) != exitcode.BackupNotFound {
			break
		}
	}
	if err == nil {
		err = json.Unmarshal(out, &v)
	}
	if err == nil && v.Restored.APIServer == "" {
		err = exitcode.Errorf(exitcode.Failed, "no kube-apiserver was found to try it with").WithHint("hactl kube ls, on %s", b.Self.Name)
	}
	return v, err
}

// checkTruncation returns an error if the test restore of the backup at this location ended before a revision that was
// stored in its destination. The chain itself cannot show that its end is missing.
func checkTruncation(all ledger.Streams, self, location string, reached int64) error {
	base, _ := backup.ParseName(path.Base(location), 0)
	for _, s := range all.All {
		reachable := !s.OwnDisk || s.Master == self
		available := s.ID == base.ID && reachable && location == s.URL+"/"+base.Name
		if available && s.Revision > reached {
			return exitcode.Errorf(exitcode.Failed, "the changes in %s end at revision %d, but %s had stored them up to %d", s.URL, reached, s.Master, s.Revision).
				WithHint("hactl backup save; then find out what removes files there")
		}
	}
	return nil
}

// verify does a test restore of the newest backup with the id. That may happen in memory, and if memory
// runs out, the kernel kills this command first. The disk has enough room then.
func (b *Scheduler) verify(ctx context.Context, id string, withChanges bool) ([]byte, error) {
	throttle := throttleFor
	if b.Urgent {
		throttle = 0
	}
	args := b.args("verify", "--restore", "--gentle", "--calm", throttle.String(), "--id", id)
	if withChanges {
		args = append(args, "--to", "latest")
	}
	out, err := b.Hactl(ctx, args...)
	var silent *exec.ExitError // a command that was not killed says why it ends
	if errors.As(err, &silent) && ctx.Err() == nil {
		return b.Hactl(ctx, append(args, "--scratch", b.Layout.TestRestoreDir())...)
	}
	return out, err
}

// clusterIDs returns the cluster ids whose newest backup may be the cluster's newest, the most
// likely first. Until a restored cluster makes its first backup, its backups have another id, and
// its ledger is older than the backup from which it was restored. Once there is a backup with a
// newer id, older ids are not used: if that backup is missing, it must be reported.
func (b *Scheduler) clusterIDs(ctx context.Context) ([]string, error) {
	owner, err := b.Ledger.Owner(ctx)
	if err != nil {
		return nil, err
	}
	s, err := b.Ledger.State(ctx)
	if err != nil {
		return nil, err
	}
	ids := slices.Concat(owner.Earlier, []string{owner.ID})
	newest, _ := backup.ParseName(s.Newest().Newest, 0)
	ids = ids[max(0, slices.Index(ids, newest.ID)):]
	slices.Reverse(ids)
	return ids, nil
}
