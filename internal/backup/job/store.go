package job

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/bounded"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// etcdWait is how long etcd may take to answer requests for the ledger.
const etcdWait = 10 * time.Second

// stalled is how long a destination may make no progress before it counts as hung.
const stalled = 2 * time.Minute

// errStalled is the reason for which such a transfer is cancelled.
var errStalled = fmt.Errorf("it took no byte for %v", stalled)

// Put stores size bytes of r in t. If the destination hangs, as a share does when its server is gone,
// Put returns an error without waiting for it.
func Put(ctx context.Context, t backup.Target, name string, r io.ReaderAt, size int64) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	progress := make(chan struct{}, 1)
	done := make(chan error, 1)
	go func() { done <- t.Put(ctx, name, &progressReader{r, progress}, size) }()
	timer := time.NewTimer(stalled)
	defer timer.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-progress:
			timer.Reset(stalled)
		case <-timer.C:
			if context.Cause(ctx) != nil { // it was cancelled, but does not return
				return fmt.Errorf("%s: %w", t, context.Cause(ctx))
			}
			cancel(errStalled)
			timer.Reset(stalled / 4)
		}
	}
}

// progressReader reports that data is being read.
type progressReader struct {
	io.ReaderAt
	progress chan<- struct{}
}

func (m *progressReader) ReadAt(p []byte, at int64) (int, error) {
	latest.Wake(m.progress)
	return m.ReaderAt.ReadAt(p, at)
}

// withTimeout calls f, and stops waiting for it after stalled.
func withTimeout[T any](ctx context.Context, t backup.Target, f func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, stalled, fmt.Errorf("%s: no answer within %v", t, stalled))
	defer cancel()
	return bounded.Call(ctx, f)
}

// List returns the backups in t, the newest first. If the destination hangs, it returns an error.
func List(ctx context.Context, t backup.Target) ([]backup.Entry, error) {
	return withTimeout(ctx, t, t.List)
}

// Prune removes the owner's backups that need not be kept from t, and the changes that are no longer needed. It
// returns the backups' names and a summary of the changes. In a dry run it only returns them.
func Prune(ctx context.Context, t backup.Target, b config.Backup, owner backup.Owner, dryRun bool) ([]string, []chain.Pruned, error) {
	all, err := List(ctx, t)
	if err != nil {
		return nil, nil, err
	}
	keep := backup.Keep{Last: b.Keep, Hourly: b.Hourly, Daily: b.Daily, Weekly: b.Weekly}
	var gone []string
	for _, e := range keep.Surplus(all, owner) {
		if !dryRun {
			_, err := withTimeout(ctx, t, func(ctx context.Context) (struct{}, error) { return struct{}{}, t.Delete(ctx, e.Name) })
			if err != nil {
				return gone, nil, err
			}
		}
		gone = append(gone, e.Name)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, pruneChainFor, fmt.Errorf("%s: old changes could not be removed within %v", t, pruneChainFor))
	defer cancel()
	changes, err := bounded.Call(ctx, func(ctx context.Context) ([]chain.Pruned, error) {
		return chain.Retention{Keep: b.Keep, Every: b.Every}.Prune(ctx, t, all, owner, dryRun)
	})
	return gone, changes, err
}

// pruneChainFor is enough for a day of pieces in a distant bucket. The next prune continues.
const pruneChainFor = 10 * time.Minute

// record records the result in the ledger.
func (j *Job) record(ctx context.Context, began time.Time, r Result, err error) error {
	began = began.UTC().Truncate(time.Second)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), etcdWait) // even if there is no time left
	defer cancel()
	return j.cfg.Ledger.Update(ctx, func(s *ledger.State) {
		s.Tried = began
		s.Forget(j.cfg.Cluster.Etcd.Backup.To)
		if err != nil {
			s.Failed = ledger.KeepSince(s.Failed, failure(err, began))
			return
		}
		s.Failed = nil
		for _, p := range r.Destinations {
			place := ledger.Destination{URL: p.Destination}
			if p.Unpruned != "" {
				place.Unpruned = &ledger.Failure{Since: began, Error: p.Unpruned, Hint: "hactl backup prune"}
			}
			if p.Error != "" {
				place.Failed = &ledger.Failure{Since: began, Error: p.Error, Hint: p.Hint}
			} else {
				place.Newest, place.Made, place.Revision, place.Size = r.Name, r.Manifest.Made, r.Manifest.Revision, r.Size
				place.Master, place.OwnDisk = j.cfg.Master, p.ownDisk
			}
			s.Note(place)
		}
		maps.DeleteFunc(s.Uncopied, func(master string, _ *ledger.Failure) bool {
			return len(s.OnlyOnOwnDisks()) == 0 || !slices.ContainsFunc(r.Manifest.Members, func(m backup.Member) bool { return m.Name == master })
		})
	})
}

func failure(err error, at time.Time) *ledger.Failure {
	return &ledger.Failure{Since: at, Error: err.Error(), Hint: exitcode.HintOf(err)}
}

// spaceChecked writes while etcd's or the kubelet's disk has enough space.
type spaceChecked struct {
	file io.Writer
	dir  string // empty: the file is on another disk
	n    int64  // written since the last check
}

// checkEvery is how many bytes are written between two checks of the free space.
const checkEvery = 16 << 20

func newSpaceChecked(f *os.File, dir string, l layout.Layout) *spaceChecked {
	if !backup.MustKeepFree(dir, l.EtcdData(), l.State()) {
		dir = ""
	}
	return &spaceChecked{file: atomicfile.NewPacedWriter(f), dir: dir}
}

func (r *spaceChecked) Write(p []byte) (int, error) {
	r.n -= int64(len(p))
	if r.n < 0 && r.dir != "" {
		r.n = checkEvery
		room, err := backup.WorkRoom(r.dir)
		if err != nil {
			return 0, err
		}
		if room < checkEvery {
			return 0, exitcode.Errorf(exitcode.Failed, "there is too little space left in %s, on etcd's or the kubelet's disk: %w", r.dir, backup.ErrFull).
				WithHint("free some space there, which they need as well: df -h %s", r.dir)
		}
	}
	return r.file.Write(p)
}

// RecoveryKeyFile is where a master has its copy of the recovery key.
func RecoveryKeyFile(l layout.Layout) string { return filepath.Join(l.PKI(), pki.RecoveryKeyFile) }

// ReadRecoveryKey returns this master's copy of the recovery key.
func ReadRecoveryKey(l layout.Layout) ([]byte, error) {
	key, err := os.ReadFile(RecoveryKeyFile(l))
	if err != nil {
		return nil, err
	}
	if _, err := backup.ParseIdentities(key); err != nil {
		return nil, fmt.Errorf("%s: %w", RecoveryKeyFile(l), err)
	}
	return key, nil
}

// KeepRecoveryKey reads the cluster's recovery key from etcd, and stores a copy on this master.
// If etcd does not answer, it returns the existing copy.
func KeepRecoveryKey(ctx context.Context, l *ledger.Ledger, files layout.Layout) ([]byte, error) {
	have, readErr := ReadRecoveryKey(files)
	ctx, cancel := context.WithTimeout(ctx, etcdWait)
	defer cancel()
	key, err := l.RecoveryKey(ctx, slices.Clone(have))
	switch {
	case err != nil && have != nil:
		return have, nil //nolint:nilerr // without etcd the copy is good enough
	case err != nil:
		return nil, errors.Join(err, readErr)
	case backup.SameKey(key, have) && len(key) > len(have): // another master has added former keys
	case bytes.Equal(key, have), backup.Supersedes(have, key): // in a rotation, etcd gets the new key last
		return have, nil
	}
	return key, WriteRecoveryKey(files, key)
}

// WriteRecoveryKey replaces this master's copy of the recovery key. It keeps the old one beside it, because that
// may be the only one that opens older backups.
func WriteRecoveryKey(l layout.Layout, key []byte) error {
	path := RecoveryKeyFile(l)
	if have, err := ReadRecoveryKey(l); err == nil && !bytes.Equal(have, key) {
		if err := atomicfile.Write(atomicfile.UnusedName(path+".before-", "20060102T150405Z"), have, 0o600); err != nil {
			return fmt.Errorf("keep the old recovery key: %w", err)
		}
	}
	return atomicfile.MkdirWrite(path, key, 0o600, 0o700)
}
