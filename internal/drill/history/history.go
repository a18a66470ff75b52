package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

const (
	// defaultEvery is the default of History.Every.
	defaultEvery = 50 * time.Millisecond
	// callTimeout is how long a client waits for an answer.
	callTimeout = 5 * time.Second
	// readEach: every eighth call of a client is a read.
	readEach = 8
)

// Store is what the clients write to and read from.
type Store interface {
	// Write creates name, and returns its revision. After an error, name may or may not exist.
	Write(ctx context.Context, name string) (revision int64, err error)
	// Read returns everything that the store has at one moment during the call.
	Read(ctx context.Context) (Seen, error)
}

// Seen is what a read returned.
type Seen struct {
	Revision int64            // the store's at that moment
	Written  map[string]int64 // each name, with the revision at which it was created
}

// History has the recorded calls. The zero value is an empty history.
type History struct {
	// Every is the time between two calls of a client; default 50ms. Check takes a second for some
	// thousand calls.
	Every time.Duration

	mu            sync.Mutex
	began         time.Time
	writes        []write
	reads         []read
	interruptions []interruption
	names         int // given out so far
	answered      int // writes that were acknowledged
}

// span is when a call began and ended, as times since the first call.
type span struct{ begin, end time.Duration }

type write struct {
	span
	name     string
	revision int64 // 0: there was no answer
}

type read struct {
	span
	Seen
}

// interruption is a restore or a recovery.
type interruption struct {
	span
	saved  *span // of the backup that was restored; nil: it was a recovery
	kept   int64 // nothing up to this revision may be lost
	raised int64 // the cluster continues with revisions greater than this one
}

// now returns the time since the first call.
func (h *History) now() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.began.IsZero() {
		h.began = time.Now()
	}
	return time.Since(h.began)
}

// Run starts a client for each store, which writes and reads until ctx ends.
func (h *History) Run(ctx context.Context, stores ...Store) {
	var all sync.WaitGroup
	for _, s := range stores {
		all.Go(func() {
			i := 0
			for range sleep.Ticks(ctx, cmp.Or(h.Every, defaultEvery)) {
				i++
				if i%readEach == 0 {
					_ = h.Read(ctx, s) // a read without an answer proves nothing
				} else {
					h.write(ctx, s)
				}
			}
		})
	}
	all.Wait()
}

func (h *History) write(ctx context.Context, s Store) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	h.mu.Lock()
	h.names++
	w := write{name: fmt.Sprintf("written-%06d", h.names)}
	h.mu.Unlock()
	w.begin = h.now()
	revision, err := s.Write(ctx, w.name)
	w.end = h.now()
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil {
		w.revision = revision
		h.answered++
	}
	h.writes = append(h.writes, w)
}

// Read reads once, in addition to the clients of Run.
func (h *History) Read(ctx context.Context, s Store) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	r := read{span: span{begin: h.now()}}
	seen, err := s.Read(ctx)
	if err != nil {
		return err
	}
	r.end, r.Seen = h.now(), seen
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reads = append(h.reads, r)
	return nil
}

// Acknowledged returns the number of acknowledged writes so far.
func (h *History) Acknowledged() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.answered
}

// Backup is when a backup was made.
type Backup struct{ span }

// Saved calls save, which makes a backup, and records when.
func (h *History) Saved(save func() error) (Backup, error) {
	b := Backup{span{begin: h.now()}}
	err := save()
	b.end = h.now()
	return b, err
}

// Restored calls restore, which restores the backup and returns the revision from which the cluster
// continues.
func (h *History) Restored(b Backup, restore func() (raised int64, err error)) error {
	return h.interrupted(interruption{saved: &b.span}, restore)
}

// Recovered calls rebuild, which makes a cluster from the data of one master, and returns the revision
// from which it continues. That master had all writes up to the revision kept.
func (h *History) Recovered(kept int64, rebuild func() (raised int64, err error)) error {
	return h.interrupted(interruption{kept: kept}, rebuild)
}

func (h *History) interrupted(i interruption, do func() (int64, error)) (err error) {
	i.begin = h.now()
	if i.raised, err = do(); err != nil {
		return err
	}
	if i.raised == 0 {
		return errors.New("the revision from which the cluster continues is missing")
	}
	i.end = h.now()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.interruptions = append(h.interruptions, i)
	return nil
}
