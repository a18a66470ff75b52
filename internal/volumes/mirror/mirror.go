package mirror

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"path/filepath"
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
type Update struct {
	copier
	top  *entry
	took time.Duration // the last CatchUp
	full bool          // the disk has run out of room
}

// Open begins an Update.
func (m Mirror) Open() (*Update, error) {
	top, err := takeIndex(m.Dir)
	if err != nil {
		return nil, err
	}
	return &Update{copier: copier{Mirror: m, ours: make([]byte, chunk), theirs: make([]byte, chunk)}, top: top}, nil
}

// CatchUp copies what has changed, while the writers run.
func (u *Update) CatchUp(ctx context.Context) error {
	err := u.run(ctx, false)
	u.took = time.Since(u.At)
	return err
}

// Still reports whether the last pass has found no change.
func (u *Update) Still() bool { return u.changes == 0 }

// Estimate returns how long Finish would take, judging by the last CatchUp.
func (u *Update) Estimate() time.Duration { return u.took }

// Finish copies the last changes. It returns ErrModified if the writers are not paused.
func (u *Update) Finish(ctx context.Context) error { return u.run(ctx, true) }

func (u *Update) run(ctx context.Context, paused bool) error {
	u.paused = paused
	err := u.pass(ctx, u.top)
	if errors.Is(err, ErrNoSpace) {
		u.full = true
		return ErrNoSpace
	}
	return err
}

// Close saves the index, or removes a mirror for which there is no room.
func (u *Update) Close() error {
	if u.full {
		return removeAll(filepath.Join(u.Dir, Data))
	}
	return saveIndex(u.Dir, u.top)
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
