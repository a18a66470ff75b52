package checkpoint

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config/layout"
)

// Stage says how far a Change has come.
type Stage string

// The stages of a Change.
const (
	Restoring Stage = "restoring"
	Undoing   Stage = "undoing"
	Undone    Stage = "undone" // everything is back, but the services are not enabled yet
)

// Change is a restore, or its undoing, that has not finished on this machine.
type Change struct {
	Stage  Stage     `json:"stage"`
	Backup string    `json:"backup,omitempty"` // the one that is being restored
	Began  time.Time `json:"began"`
	// Back is the ID of the etcd cluster to which an undo returns; empty: the machine was in none.
	Back string `json:"back,omitempty"`
	// Saved is the ID of the etcd cluster whose files were copied last.
	Saved string `json:"saved,omitempty"`
}

func changeFile(l layout.Layout) string { return filepath.Join(l.State(), layout.RestoreChangeName) }

// Pending returns the unfinished change; false: there is none.
func Pending(l layout.Layout) (Change, bool) {
	c, err := jsonfile.Read[Change](changeFile(l))
	return c, err == nil
}

// Begin copies the files that belong to the etcd cluster current, in which this machine is (empty:
// none), and records that backup is being restored.
func Begin(l layout.Layout, current, backup string) error {
	return begin(l, current, func(c *Change) { c.Stage, c.Backup = Restoring, backup })
}

// BeginUndo is Begin for a return to the etcd cluster back.
func BeginUndo(l layout.Layout, current, back string) error {
	return begin(l, current, func(c *Change) { c.Stage, c.Back = Undoing, back })
}

func begin(l layout.Layout, current string, set func(*Change)) error {
	c, pending := Pending(l)
	if !pending || c.Stage == Undone {
		c, pending = Change{Began: time.Now().UTC().Truncate(time.Second), Back: current}, false
	}
	hasCopy := current == c.Back || current == c.Saved
	if saved := pending && hasCopy; current != "" && !saved {
		if err := save(l, current); err != nil {
			return fmt.Errorf("keep a copy of the keys and the configuration: %w", err)
		}
		c.Saved = current
	}
	set(&c)
	return c.write(l)
}

// AwaitStart records that an undo has put everything back.
func AwaitStart(l layout.Layout) error {
	c, _ := Pending(l)
	c.Stage = Undone
	return c.write(l)
}

// Finish records that no change is pending.
func Finish(l layout.Layout) error {
	err := os.Remove(changeFile(l))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, atomicfile.SyncDir(l.State()))
}

// Settle is Finish for a machine that starts in the etcd cluster current. It also removes the copy
// for that cluster, which an abandoned restore leaves, and the next rotation would make stale.
func Settle(l layout.Layout, current string) error {
	if current != "" {
		if err := Drop(l, current); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return Finish(l)
}

func (c Change) write(l layout.Layout) error {
	return jsonfile.Indented.MkdirWrite(changeFile(l), c)
}
