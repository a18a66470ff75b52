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

// livePasses is how often the mirror catches up before it pauses the writers.
const livePasses = 2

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
	// Pause calls its argument while nothing writes to the source.
	Pause func(context.Context, func(context.Context) error) error
}

// Result describes a mirror that is up to date.
type Result struct {
	At      time.Time     // the instant
	Files   int           // without directories
	Read    int64         // bytes, from the source
	Paused  time.Duration // 0: that was not necessary
	changes int           // in the last pass
}

// Update makes Dir/Data the source at one instant. After an error, its content must not be used.
func (m Mirror) Update(ctx context.Context) (Result, error) {
	top, err := takeIndex(m.Dir)
	if err != nil {
		return Result{}, err
	}
	c := &copier{Mirror: m, ours: make([]byte, chunk), theirs: make([]byte, chunk)}
	err = c.converge(ctx, top)
	if errors.Is(err, ErrNoSpace) {
		return Result{}, errors.Join(ErrNoSpace, removeAll(filepath.Join(m.Dir, Data)))
	}
	return c.Result, errors.Join(err, saveIndex(m.Dir, top))
}

func (c *copier) converge(ctx context.Context, top *entry) error {
	for range livePasses {
		if err := c.pass(ctx, top); err != nil || c.changes == 0 {
			return err
		}
	}
	began := time.Now()
	c.paused = true
	err := c.Pause(ctx, func(ctx context.Context) error { return c.pass(ctx, top) })
	c.Paused = time.Since(began)
	return err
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
