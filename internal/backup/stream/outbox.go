package stream

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
)

const (
	// pieceSize is the size before compression at which a piece is closed early.
	pieceSize = 4 << 20
	// minRate is the bytes a second below which an upload counts as hung, once it has taken Goal.
	minRate = 50 << 10
	// flushWait is how long a writer that is stopped tries to store what it has.
	flushWait = 2 * time.Second
)

// outbox has the revisions that were read, but are not stored yet. They are stored in order.
type outbox struct {
	target backup.Target // nil: it has to be opened again
	ttls   map[int64]int64
	yields bool // another master writes, so only full pieces are closed

	draft  *chain.Draft
	opened time.Time
	urgent int64 // the draft's first revision that is no heartbeat; 0: none

	queue  []sealed
	queued int // bytes

	uploaded chan error // of the first in the queue; nil: no upload is under way
	deadline time.Time  // of that upload
	retry    time.Time  // of the next one
}

type sealed struct {
	name   chain.Name
	file   []byte
	urgent int64
}

// saved returns the revision up to which everything but heartbeats is stored. read is the last one that was read.
func (o *outbox) saved(read int64) int64 {
	for _, p := range o.queue {
		if p.urgent != 0 {
			return p.urgent - 1
		}
	}
	if o.urgent != 0 {
		return o.urgent - 1
	}
	return read
}

// seal moves the draft to the queue.
func (t *term) seal(ctx context.Context) error {
	if t.draft == nil {
		return nil
	}
	t.lookUpLeases(ctx)
	name, file, err := t.sealer.Seal(t.draft, t.keys.Recipients)
	if err != nil {
		return fmt.Errorf("encrypt the changes: %w", err)
	}
	t.queue, t.queued = append(t.queue, sealed{name, file, t.urgent}), t.queued+len(file)
	t.draft, t.urgent = nil, 0
	return nil
}

// lookUpLeases adds the TTLs to the draft, since a watch does not report leases. It does not wait long for them.
func (t *term) lookUpLeases(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, callWait/2)
	defer cancel()
	if len(t.ttls) > 10_000 {
		clear(t.ttls)
	}
	for id := range t.draft.Leases {
		if t.ttls[id] == 0 {
			if lease, err := t.cfg.Etcd.TimeToLive(ctx, clientv3.LeaseID(id)); err == nil {
				t.ttls[id] = lease.GrantedTTL
			}
		}
		t.draft.Leases[id] = t.ttls[id]
	}
}

// upload begins to store the first piece in the queue, unless that is under way, or has just failed.
func (t *term) upload(ctx context.Context) {
	if t.uploaded != nil || len(t.queue) == 0 || time.Now().Before(t.retry) {
		return
	}
	var err error
	if t.target == nil {
		if t.target, err = t.cfg.Open(); err != nil {
			t.finishUpload(err)
			return
		}
	}
	p, folder, done := t.queue[0], chain.FolderOf(t.target, t.id), make(chan error, 1)
	t.uploaded, t.deadline = done, time.Now().Add(Goal+time.Duration(len(p.file))*time.Second/minRate)
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), t.deadline) // flush waits for it
	go func() {
		defer cancel()
		done <- folder.Put(ctx, p.name.String(), p.file)
	}()
}

func (t *term) finishUpload(err error) {
	t.uploaded = nil
	if err != nil {
		t.fail(err)
		t.target, t.retry = nil, time.Now().Add(t.cfg.Tick)
		return
	}
	t.state.Failed, t.state.Revision = nil, t.queue[0].name.Last
	t.queued -= len(t.queue[0].file)
	t.queue[0], t.queue = sealed{}, t.queue[1:]
}

// checkUpload notices an upload that does not even end at its deadline, as on a share whose server is gone.
func (t *term) checkUpload() {
	if t.uploaded != nil && t.state.Failed == nil && time.Now().After(t.deadline) {
		t.fail(fmt.Errorf("%s does not answer", t.cfg.URL))
	}
}

// flush stores what it can before the program ends.
func (t *term) flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushWait)
	defer cancel()
	if t.yields || t.seal(ctx) != nil {
		return
	}
	for t.upload(ctx); t.uploaded != nil; t.upload(ctx) {
		select {
		case result := <-t.uploaded:
			t.finishUpload(result)
		case <-ctx.Done():
			return
		}
	}
}
