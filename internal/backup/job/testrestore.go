package job

import (
	"context"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/etcdrestore"
)

// TestRestoreResult is the result of a test restore.
type TestRestoreResult struct {
	Revision int64 `json:"revision"` // of the restored member; at least the manifest's
	Keys     int64 `json:"keys"`     // the number of keys read from it
}

// Pace is how much a test restore spares others on the machine.
type Pace struct {
	Gentle bool // it pauses most of the time
	// Calm is for how long a gentle one uses hardly any CPU time.
	Calm time.Duration
}

// Judge decides whether a restored member's data would serve.
type Judge interface {
	// See is called with every key.
	See(key, value []byte)
	// Try is called afterwards, with a private directory that is removed with the member.
	Try(ctx context.Context, member *etcdrestore.TestMember, dir string) error
}

// TestRestore restores a backup into a temporary member, starts that member, reads all its keys, and lets
// judge try it. The member listens on no port, and is removed afterwards. etcd may exit on inconsistent
// data, so call this in a separate program. changes follow the backup, and may be nil.
func TestRestore(ctx context.Context, r *backup.Reader, changes *etcdrestore.Changes, where Scratch, pace Pace, judge Judge) (TestRestoreResult, error) {
	var p *pacer // nil: without pauses
	if pace.Gentle {
		p = newPacer(ctx, pace.Calm)
	}
	if err := clearScratch(where.Dir); err != nil {
		return TestRestoreResult{}, fmt.Errorf("clean up after an older test restore: %w", err)
	}
	dir, err := where.dirFor(r.Manifest.Size)
	if err != nil {
		return TestRestoreResult{}, err
	}
	scratch, remove, err := scratchIn(dir)
	if err != nil {
		return TestRestoreResult{}, err
	}
	defer func() {
		if pace.Gentle && ctx.Err() == nil {
			emptySlowly(scratch)
		}
		remove()
	}()
	restored, err := restoreInto(ctx, scratch, r, changes, p)
	if err != nil {
		return TestRestoreResult{}, err
	}
	member, err := etcdrestore.StartTestMember(ctx, filepath.Join(scratch, dataDir))
	if err != nil {
		return TestRestoreResult{}, err
	}
	defer member.Close()
	out := TestRestoreResult{Revision: restored.Revision}
	if out.Keys, err = readMember(ctx, member, restored.Revision, p, judge); err != nil {
		return out, err
	}
	return out, judge.Try(ctx, member, scratch)
}

// TestRestorePrepared is the test restore that precedes a real one: judge tries a copy of p's data.
func TestRestorePrepared(ctx context.Context, p *etcdrestore.Prepared, l layout.Layout, judge Judge) error {
	where, err := DefaultScratch(l)
	if err == nil {
		err = clearScratch(where.Dir)
	}
	if err != nil {
		return fmt.Errorf("prepare a test restore: %w", err)
	}
	scratch, remove, err := scratchIn(where.Dir)
	if err != nil {
		return err
	}
	defer remove()
	member, err := p.StartCopy(ctx)
	if err != nil {
		return err
	}
	defer member.Close()
	if _, err := readMember(ctx, member, p.Revision, nil, judge); err != nil {
		return err
	}
	return judge.Try(ctx, member, scratch)
}

const (
	dataDir  = "data"
	trial    = "rehearsal"
	trialURL = "http://127.0.0.1:0" // only a name: the member has no peers
)

// restoreInto creates a member's data below dir like a restore, but reads and writes them only
// once: disk traffic on a running master slows down its etcd.
func restoreInto(ctx context.Context, dir string, r *backup.Reader, changes *etcdrestore.Changes, pace *pacer) (etcdrestore.Restored, error) {
	database, w := io.Pipe()
	done := make(chan struct{})
	to := io.Writer(&spaceChecked{file: writerFunc(func(p []byte) (int, error) {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		return w.Write(p)
	}), dir: dir})
	if pace != nil {
		to, changes = newThrottledWriter(to, pace), throttledChanges(changes, pace)
	}
	go func() { defer close(done); _ = w.CloseWithError(r.Snapshot(to)) }()
	defer func() { _ = database.Close(); <-done }()
	return etcdrestore.Restore(etcdconf.Config{
		Name: trial, Cluster: trial, StateDir: dir, DataDir: filepath.Join(dir, dataDir), PeerURL: trialURL, Quota: math.MaxInt64,
	}, etcdrestore.Source{
		Database: etcdrestore.StripHashUnchecked(database), Size: r.Manifest.Size, Changes: changes, Trial: true, Cause: etcddata.Restoring,
		From: r.Manifest.Name(),
	})
}

// throttledChanges pauses after as many bytes as a throttledWriter. c may be nil.
func throttledChanges(c *etcdrestore.Changes, pace *pacer) *etcdrestore.Changes {
	if c == nil {
		return nil
	}
	slow, pauses := *c, newThrottledWriter(io.Discard, pace)
	slow.Read = func(last []*mvccpb.Event, apply func([]*mvccpb.Event, map[int64]int64) error) error {
		pace.begin() // the database was checked without pauses
		return c.Read(last, func(events []*mvccpb.Event, ttls map[int64]int64) error {
			for _, e := range events {
				_, _ = pauses.Write(e.Kv.Value) // it discards them
			}
			return apply(events, ttls)
		})
	}
	return &slow
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

const (
	// readStep is about how many bytes are read from the restored member at once, and maxKeys how
	// many keys. Clients may have to wait for that long.
	readStep = 256 << 10
	maxKeys  = 500
)

// readMember shows all of member's keys to judge, and returns how many of them the backup contained,
// whose revision was last.
func readMember(ctx context.Context, member *etcdrestore.TestMember, last int64, pace *pacer, judge Judge) (count int64, err error) {
	if pace != nil {
		pace.begin() // etcd's start cannot be interrupted, and a pause for all of it would take minutes
	}
	for from, at, keys := "\x00", int64(0), int64(1); ; {
		resp, err := member.Get(ctx, from, clientv3.WithFromKey(), clientv3.WithLimit(keys), clientv3.WithRev(at))
		if err != nil {
			return count, fmt.Errorf("read the restored member after %d keys: %w", count, err)
		}
		if at == 0 {
			at = resp.Header.Revision
		}
		size := int64(1)
		for _, kv := range resp.Kvs {
			size += int64(len(kv.Value))
			if kv.CreateRevision <= last { // the restore itself writes one
				count++
			}
			judge.See(kv.Key, kv.Value)
		}
		keys = min(maxKeys, max(1, int64(len(resp.Kvs))*readStep/size))
		if !resp.More {
			return count, nil
		}
		from = string(resp.Kvs[len(resp.Kvs)-1].Key) + "\x00"
		if pace != nil {
			pace.rest()
		}
	}
}
