package stream

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/pki/rotation"
)

// term is a Writer while it reads changes and stores them. Only keepBase and the uploads run beside it.
type term struct {
	*Writer
	id         string // of the backups
	keys       Keys
	heartbeats heartbeats

	latest     int64  // the cluster's revision, at the last tick
	read       int64  // the last revision in the draft, the queue or the destination
	digest     string // of that revision; empty: unknown
	changes    clientv3.WatchChan
	unwatch    context.CancelFunc
	progress   time.Time // when the watch last delivered, or had nothing to deliver
	unreadable int       // for how many ticks the backlog could not be read
	pace

	filesRead time.Time
	files     map[string][]byte // as last seen on the disk
	filesAt   int64             // they go with the first revision after this one; 0: that has been read

	outbox

	began, base atomic.Int64 // the revision after which the chain begins, and that of the newest full backup
	leads       atomic.Bool  // it holds the lock
}

// serve writes until another master does, or ctx ends. It returns an error if it cannot begin or continue.
func (w *Writer) serve(ctx context.Context, all ledger.Streams) error {
	t := &term{Writer: w, id: all.ID, heartbeats: heartbeats{w.cfg.Prefix, map[string][sha256.Size]byte{}}, unwatch: func() {}}
	t.ttls, w.state.Revision = map[int64]int64{}, 0
	err := t.resume(ctx, all)
	if err == nil {
		w.state.Failed = nil
		err = t.run(ctx)
	}
	if errors.Is(err, errOvertaken) {
		return nil
	}
	if !errors.Is(err, errForked) {
		return err
	}
	// The stored pieces and backups belong to the other history, and must neither be continued nor pruned.
	w.broke(err)
	short, cancel := context.WithTimeout(ctx, callWait)
	defer cancel()
	return w.cfg.Ledger.Renew(short, t.id)
}

func (t *term) run(outer context.Context) error {
	ctx, cancel := context.WithCancel(outer)
	var beside sync.WaitGroup
	defer beside.Wait()
	defer cancel()
	beside.Go(func() { t.keepBase(ctx) })
	ticks := time.NewTicker(t.cfg.Tick)
	defer ticks.Stop()
	over, err := t.tick(ctx)
	for !over && err == nil {
		select {
		case <-ctx.Done():
			t.flush(ctx)
			return nil
		case resp, open := <-t.changes:
			err = t.receive(ctx, resp, open)
		case result := <-t.uploaded:
			t.finishUpload(result)
		case <-ticks.C:
			over, err = t.tick(ctx)
			ticks.Reset(t.cfg.Tick) // if etcd is slow, the next one is already due, and would leave no time for the changes
		}
		t.upload(ctx)
	}
	return err
}

// tick reports whether the term is over.
func (t *term) tick(ctx context.Context) (over bool, err error) {
	// This comes first, because it matters most when etcd no longer answers.
	if due := t.urgent != 0 || time.Since(t.opened) >= t.cfg.Linger; due && len(t.queue) == 0 && !t.yields {
		if err := t.seal(ctx); err != nil {
			return false, err
		}
		t.upload(ctx)
	}
	fresh := t.readFiles(ctx)
	all, err := t.poll(ctx)
	switch {
	case err != nil:
		if t.changes != nil && t.stalled() {
			t.stopWatching() // the client would resume it, however far behind
		}
		return false, nil //nolint:nilerr // the lock expires, and the others notice
	case all.ID != t.id:
		return true, nil
	case all.Revision < t.read:
		return false, errForked
	}
	written := all.Revision - t.latest
	t.latest = all.Revision
	if fresh != nil {
		t.files, t.filesAt = fresh, t.latest // they may be too new for the revisions before
	}
	if err := t.follow(ctx, written); err != nil {
		return false, err
	}
	t.yields = t.rival(all) != ""
	if t.yields && t.redundant(all.Of(t.rival(all), t.cfg.URL)) {
		return true, nil
	}
	t.checkUpload()
	unhindered := t.changes == nil && t.unreadable == 0
	advances := unhindered || time.Since(t.progress) < lockTTL*time.Second
	if t.state.Failed == nil && advances {
		t.lock(ctx, all)
	} else {
		t.unlock(ctx) // another master may reach the destination, or have a member that is not busy; this one keeps trying
	}
	t.leads.Store(t.lease != 0)
	t.report(ctx)
	return false, nil
}

// redundant reports whether the other writer stores whatever this one could.
func (t *term) redundant(other ledger.Stream) bool {
	covered := len(t.queue) > 0 && other.Began < t.queue[0].name.First && other.Revision >= t.queue[0].name.Last
	return len(t.queue) == 0 || covered
}

// readFiles returns the master's files if they have changed.
func (t *term) readFiles(ctx context.Context) map[string][]byte {
	if t.files != nil && time.Since(t.filesRead) < filesEvery*t.cfg.Tick {
		return nil
	}
	t.filesRead = time.Now()
	if keys, err := t.cfg.Keys(ctx); err == nil { // they may be half replaced; a lasting failure also fails the full backups
		t.keys = keys
	}
	if t.files != nil && maps.EqualFunc(t.files, t.keys.Files, bytes.Equal) {
		return nil
	}
	return t.keys.Files
}

// watch begins with the last revision that was read, to see that etcd still has the same one.
func (t *term) watch(ctx context.Context) {
	t.unwatch()
	ctx, t.unwatch = context.WithCancel(ctx)
	changes := make(chan clientv3.WatchChan, 1)
	go func(from int64) { // Watch waits for the member
		changes <- t.cfg.Etcd.Watch(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithRev(from), clientv3.WithFragment())
	}(t.read)
	select {
	case t.changes = <-changes:
		t.progress, t.unreadable = time.Now(), 0
	case <-time.After(callWait):
		t.stopWatching()
	}
}

func (t *term) stopWatching() {
	t.unwatch()
	t.changes = nil
}

// receive adds a response's revisions to the draft. etcd never splits a revision between two responses.
func (t *term) receive(ctx context.Context, resp clientv3.WatchResponse, open bool) error {
	t.progress = time.Now()
	if resp.CompactRevision != 0 {
		return t.skip(ctx, fmt.Errorf("etcd had compacted the changes after revision %d before they were stored", t.read))
	}
	if !open || resp.Err() != nil {
		t.stopWatching() // the next tick begins again
		return nil
	}
	for events := resp.Events; len(events) > 0; {
		r := chain.Revision{Number: events[0].Kv.ModRevision}
		for ; len(events) > 0 && events[0].Kv.ModRevision == r.Number; events = events[1:] {
			r.Events = append(r.Events, events[0])
		}
		if err := t.add(ctx, r); err != nil {
			return err
		}
		backlogWaits := t.changes == nil && t.full()
		if t.read != r.Number || backlogWaits { // the rest is skipped, or read again
			return nil
		}
	}
	return nil
}

func (t *term) add(ctx context.Context, r chain.Revision) error {
	switch {
	case r.Number == t.read && cmp.Or(t.digest, r.Digest()) != r.Digest(), r.Number < t.read:
		return errForked
	case r.Number == t.read:
		t.digest = r.Digest()
		return nil
	case r.Number > t.read+1:
		t.latest = max(t.latest, r.Number)
		return t.skip(ctx, fmt.Errorf("etcd's revision has jumped from %d to %d", t.read, r.Number))
	}
	r.Time = t.timeline.seen(r.Number, time.Now())
	if t.filesAt != 0 && r.Number > t.filesAt {
		r.Files, t.filesAt = t.files, 0
	}
	if slices.ContainsFunc(r.Events, func(e *mvccpb.Event) bool { return rotation.IsGossipSpec(string(e.Kv.Key)) }) {
		r.Files = t.keys.Files // unlike other keys, a new gossip key is not in etcd, and the next revisions need it
	}
	if t.draft == nil {
		header := chain.Header{ID: t.id, Began: t.began.Load(), Previous: t.digest, Kubernetes: t.keys.Kubernetes, Leases: map[int64]int64{}}
		t.draft, t.opened = &chain.Draft{Header: header}, time.Now()
	}
	if err := t.draft.Add(r); err != nil {
		return err
	}
	for _, e := range r.Events {
		if e.Kv.Lease != 0 {
			t.draft.Leases[e.Kv.Lease] = 0
		}
	}
	if !t.heartbeats.all(r.Events) || r.Files != nil {
		t.urgent = cmp.Or(t.urgent, r.Number)
	}
	t.read, t.digest = r.Number, r.Digest()
	if t.draft.Size() < min(pieceSize, t.cfg.Buffer/4) {
		return nil
	}
	err := t.seal(ctx)
	if t.full() {
		t.stopWatching() // etcd's client would keep all further changes in memory
	}
	return err
}

// errOvertaken ends a term that has fallen behind another master's. The next one continues where that has got to.
var errOvertaken = errors.New("another master has stored more")

// skip leaves out the changes that etcd cannot deliver.
func (t *term) skip(ctx context.Context, why error) error {
	t.stopWatching()
	if len(t.queue) == 0 && t.target != nil {
		short, cancel := context.WithTimeout(ctx, resumeWait)
		defer cancel()
		if later, _ := chain.List(short, chain.FolderOf(t.target, t.id), t.read+1); len(later) > 0 {
			return errOvertaken
		}
	}
	err := t.seal(ctx)
	if all, err := t.poll(ctx); err == nil {
		t.latest = all.Revision
	}
	t.latest = max(t.latest, t.read)
	t.restart(why)
	return err
}

// report records how much would be lost now.
func (t *term) report(ctx context.Context) {
	s := &t.state
	s.Began = t.began.Load()
	s.NoBase = t.base.Load() < s.Began
	if safe := t.timeline.complete(t.saved(t.read)); !s.NoBase && !safe.IsZero() {
		s.Safe = safe
	}
	lag := time.Since(s.Safe)
	s.Lag, s.Current = 0, t.lease != 0 && !s.NoBase && lag <= Goal
	if s.Current {
		s.Lag = lag.Seconds()
		t.record(ctx, recordEvery)
	} else {
		t.record(ctx, retryAfter)
	}
}
