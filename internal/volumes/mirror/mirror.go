package mirror

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/mounts"
)

// Data is the name of the mirror in its directory.
const Data = "data"

var (
	// ErrNoSpace is returned when the disk cannot spare the room for the mirror.
	ErrNoSpace = errors.New("its disk has no reflinks, and no room for a second copy of it")
	// ErrModified is returned when a file has changed during the pause.
	ErrModified = errors.New("a process that was not paused writes to it")
)

// Mirror is the mirror of one directory.
type Mirror struct {
	Source string
	Dir    string       // it exists, on the source's filesystem, and only root can enter it
	Room   func() int64 // how many more bytes may be written there
}

// Result describes a mirror that is up to date.
type Result struct {
	At      time.Time // the instant
	Files   int       // without directories
	Read    int64     // bytes, from the source
	changes int       // in the last pass
}

// Update brings a mirror up to date: CatchUp beside the writers, then Finish while they are paused, and Close.
// Dir/Data is only the source at one instant after Finish, or while Still holds.
//
// A call to a busy disk cannot be interrupted. So when their context ends, CatchUp and Finish return at once, and leave their pass
// behind. It stops after that call, and the next pass or Close waits for it.
type Update struct {
	Result   // of the last pass that has succeeded
	still    bool
	estimate time.Duration

	passing sync.Mutex // guards the rest
	copier  *copier
	top     *entry
	full    bool // the disk has run out of room
}

// Open begins an Update.
func (m Mirror) Open() (*Update, error) {
	top, err := takeIndex(m.Dir)
	if err != nil {
		return nil, err
	}
	return &Update{copier: newCopier(m), top: top}, nil
}

// CatchUp copies what has changed, while the writers run.
func (u *Update) CatchUp(ctx context.Context) error { return u.run(ctx, false) }

// Still reports whether the last pass has found no change.
func (u *Update) Still() bool { return u.still }

// Estimate returns how long Finish would have taken at the end of the last CatchUp: a look at every file, and for each file that
// had changed again, as long as its last copy. It is too high after a pass that had much to copy, and falls with the next CatchUp.
func (u *Update) Estimate() time.Duration { return u.estimate }

// Finish copies the last changes. It returns ErrModified if the writers are not paused.
func (u *Update) Finish(ctx context.Context) error { return u.run(ctx, true) }

// outcome is that of a pass.
type outcome struct {
	Result
	estimate time.Duration
	err      error
}

func (u *Update) run(ctx context.Context, paused bool) error {
	u.still = false
	done := make(chan outcome, 1)
	go func() { done <- u.pass(ctx, paused) }()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case o := <-done:
		if o.err == nil {
			u.Result, u.estimate, u.still = o.Result, o.estimate, o.changes == 0
		}
		return o.err
	}
}

func (u *Update) pass(ctx context.Context, paused bool) outcome {
	u.passing.Lock()
	defer u.passing.Unlock()
	if ctx.Err() != nil { // Close may have come first
		return outcome{err: ctx.Err()}
	}
	c := u.copier
	c.paused = paused
	switch err := c.pass(ctx, u.top); {
	case errors.Is(err, ErrNoSpace):
		u.full = true
		return outcome{err: ErrNoSpace}
	case err != nil || paused:
		return outcome{Result: c.Result, err: err}
	}
	estimate, err := c.forecast(ctx, u.top)
	return outcome{c.Result, estimate, err}
}

// Close saves the index, or removes a mirror for which there is no room. It syncs the disk, so the writers should run again.
func (u *Update) Close() error {
	u.passing.Lock()
	defer u.passing.Unlock()
	if u.full {
		return removeAll(filepath.Join(u.copier.Dir, Data))
	}
	return saveIndex(u.copier.Dir, u.top)
}

// Remove removes a Mirror's directory, the index first.
func Remove(dir string) error {
	if err := removeAll(indexIn(dir)); err != nil {
		return err
	}
	return removeAll(dir)
}

func removeAll(path string) error {
	kept, err := mounts.RemoveAll(path)
	if len(kept) > 0 {
		return fmt.Errorf("something is mounted at %s: unmount it", kept[0])
	}
	return err
}

func indexIn(dir string) string { return filepath.Join(dir, "index") }

// takeIndex reads the index, and removes it. So a mirror that a crash has left half changed is made anew.
func takeIndex(dir string) (*entry, error) {
	top := &entry{}
	if f, err := os.Open(indexIn(dir)); err == nil {
		defer f.Close()
		if gob.NewDecoder(f).Decode(top) != nil {
			top = &entry{}
		}
	}
	return top, errors.Join(removeAll(indexIn(dir)), atomicfile.SyncDir(dir))
}

func saveIndex(dir string, top *entry) error {
	if err := SyncDisk(dir); err != nil {
		return err
	}
	return atomicfile.WriteWith(indexIn(dir), 0o600, func(f *os.File) error { return gob.NewEncoder(f).Encode(top) })
}
