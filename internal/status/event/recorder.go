package event

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/latest"
	"github.com/hactl/hactl/internal/base/logging"
)

// queued is how many events can wait for a slow disk before further ones are lost.
const queued = 1024

// Recorder accepts events without waiting for the disk, and writes them in the background.
type Recorder struct {
	path   string
	master string
	log    *slog.Logger

	mu    sync.Mutex
	queue []Event
	last  time.Time
	lost  int
	wake  chan struct{}
}

// NewRecorder returns a Recorder for the master, which writes to the file at path while Run runs.
func NewRecorder(path, master string, log *slog.Logger) *Recorder {
	log = cmp.Or(log, logging.Discard())
	return &Recorder{path: path, master: master, log: log, wake: make(chan struct{}, 1)}
}

// Record accepts an event and returns immediately. It sets Master, and Time if that is zero; no two
// events of one Recorder have the same time.
func (r *Recorder) Record(e Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.Time.IsZero() {
		e.Time = time.Now()
	}
	e.Time = e.Time.Round(0).UTC()
	if d := r.last.Sub(e.Time); d >= 0 && d < time.Second { // not if the clock was set back
		e.Time = r.last.Add(1)
	}
	r.last, e.Master = e.Time, r.master
	if len(r.queue) >= queued {
		r.lost++
		return
	}
	r.queue = append(r.queue, e)
	latest.Wake(r.wake)
}

// Run writes events until ctx ends, then the remaining ones, and returns nil. Events that cannot
// be written are lost, which is logged once for each failure.
func (r *Recorder) Run(ctx context.Context) error {
	failing := false
	for {
		select {
		case <-ctx.Done():
			if err := r.flush(); err != nil {
				r.log.Error("events are lost", "err", err)
			}
			return nil
		case <-r.wake:
			err := r.flush()
			if err != nil && !failing {
				r.log.Error("events are lost", "err", err)
			}
			failing = err != nil
		}
	}
}

func (r *Recorder) flush() error {
	r.mu.Lock()
	events, lost := r.queue, r.lost
	r.queue, r.lost = nil, 0
	r.mu.Unlock()
	if lost > 0 {
		r.log.Error("events are lost: the disk is too slow", "events", lost)
	}
	if len(events) == 0 {
		return nil
	}
	return Append(r.path, events...)
}

// Read returns events from the Recorder's file, like the function Read.
func (r *Recorder) Read(q Query) ([]Event, error) { return Read(r.path, q) }
