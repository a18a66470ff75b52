package bootstrap

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/steps"
)

// The commands that write a journal.
const (
	CommandBootstrap = "bootstrap" // join, too
	CommandLeave     = "leave"
	CommandReset     = "reset"
	CommandRestore   = "restore" // also join
)

// journalVersion is the version of the file format.
const journalVersion = 1

// Record is the journal's content: what the last command did, or was about to do.
type Record struct {
	Version int          `json:"version"`
	Command string       `json:"command"`
	Master  string       `json:"master,omitempty"`
	Began   time.Time    `json:"began"`
	Steps   []StepRecord `json:"steps"`
	// Finished is when the last step was done; zero: the command was interrupted.
	Finished time.Time `json:"finished,omitzero"`
	// GivenUp is the step at which a leave was refused and undone.
	GivenUp string `json:"givenUp,omitempty"`
	// Spare is set on a spare, and kept by later commands.
	Spare *SpareRecord `json:"spare,omitempty"`
	// Restore describes the restore, for the command restore.
	Restore *RestoreRecord `json:"restore,omitempty"`
	// Repeated is set if that restore had been completed before this command began.
	Repeated bool `json:"repeated,omitempty"`
	// Restart lists units that still run with old files. Later commands keep it.
	Restart []string `json:"restart,omitempty"`
	// InPlace lists the units in Restart that can switch to the new file without a restart.
	InPlace []string `json:"inPlace,omitempty"`
}

// StepRecord is one step in a Record.
type StepRecord struct {
	Name    string    `json:"name"`
	State   string    `json:"state"` // steps.Begun or steps.Done
	Changed time.Time `json:"changed"`
	Note    string    `json:"note,omitempty"`
}

// InterruptedAt is the step at which the command was interrupted; empty: it was not.
func (r Record) InterruptedAt() string {
	if !r.Finished.IsZero() || len(r.Steps) == 0 {
		return ""
	}
	return r.Steps[len(r.Steps)-1].Name
}

// JournalFile is the path of a machine's journal.
func JournalFile(l layout.Layout) string {
	return filepath.Join(l.State(), layout.BootstrapJournalName)
}

// ReadJournal returns the machine's journal, or fs.ErrNotExist if it has none.
func ReadJournal(l layout.Layout) (Record, error) {
	path := JournalFile(l)
	text, err := os.ReadFile(path)
	if err != nil {
		return Record{}, err
	}
	r, err := parseJournal(text)
	if err != nil {
		return Record{}, exitcode.Errorf(exitcode.Failed, "%s: %w", path, err).WithHint("remove the file: every step notices whether its work is done")
	}
	return r, nil
}

func parseJournal(text []byte) (Record, error) {
	var r Record
	if err := json.Unmarshal(text, &r); err != nil {
		return Record{}, err
	}
	if r.Version != journalVersion {
		return Record{}, fmt.Errorf("version %d: this hactl supports version %d", r.Version, journalVersion)
	}
	return r, nil
}

// journal is the open journal of the running command. Only one command at a time can have it
// open.
type journal struct {
	path   string
	unlock func()
	Record
}

// openJournal starts a command's journal, and returns the previous command's record. It refuses
// while another process has the journal open, and if an interrupted command must be finished
// first.
func openJournal(l layout.Layout, command string) (*journal, Record, error) {
	j := &journal{path: JournalFile(l), Record: Record{Version: journalVersion, Command: command, Began: time.Now().UTC()}}
	err := os.MkdirAll(l.State(), 0o700)
	if err == nil {
		j.unlock, err = steps.Lock(l.State())
	}
	if exitcode.Of(err) == exitcode.Refused {
		return nil, Record{}, err
	}
	if err != nil {
		return nil, Record{}, unwritten("journal", l.State(), err)
	}
	last, err := ReadJournal(l)
	if err == nil {
		err = mayFollow(last, command)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		j.close()
		return nil, Record{}, err
	}
	j.Restart, j.InPlace, j.Spare = last.Restart, last.InPlace, last.Spare
	return j, last, nil
}

// mayFollow refuses command if the last one was interrupted and must be finished first.
func mayFollow(last Record, command string) error {
	cut := last.InterruptedAt()
	if cut == "" || command == last.Command || command == CommandReset {
		return nil
	}
	if last.Command == CommandBootstrap || last.Command == CommandRestore {
		return nil // leave and reset undo what was half done
	}
	if last.Command == CommandLeave && cut == StepCheck {
		return nil // it was refused or interrupted before it changed anything
	}
	return exitcode.Errorf(exitcode.Refused, "a hactl %s was interrupted on this machine at the step %s", last.Command, cut).
		WithHint("hactl %s finishes it", last.Command)
}

func (j *journal) close() { j.unlock() }

// Begin implements steps.Journal.
func (j *journal) Begin(step string) error {
	j.Steps = append(j.Steps, StepRecord{Name: step, State: steps.Begun, Changed: time.Now().UTC()})
	return j.write()
}

// Done implements steps.Journal.
func (j *journal) Done(note string) error {
	s := &j.Steps[len(j.Steps)-1]
	s.State, s.Note, s.Changed = steps.Done, note, time.Now().UTC()
	return j.write()
}

func (j *journal) finish() error {
	j.Finished = time.Now().UTC()
	return j.write()
}

// mustRestart records a unit before its file changes. A unit that needs a restart for one change
// needs it for all.
func (j *journal) mustRestart(unit string, inPlace bool) error {
	known := slices.Contains(j.Restart, unit)
	switch {
	case !known && inPlace:
		j.InPlace = append(j.InPlace, unit)
	case !inPlace:
		j.InPlace = without(j.InPlace, unit)
	}
	if !known {
		j.Restart = append(j.Restart, unit)
	}
	return j.write()
}

func (j *journal) restarted(unit string) error {
	j.Restart, j.InPlace = without(j.Restart, unit), without(j.InPlace, unit)
	return j.write()
}

func without(units []string, unit string) []string {
	return slices.DeleteFunc(units, func(u string) bool { return u == unit })
}

func (j *journal) write() error {
	text, err := json.MarshalIndent(j.Record, "", "  ")
	if err != nil {
		return err
	}
	return unwritten("journal", filepath.Dir(j.path), atomicfile.Write(j.path, append(text, '\n'), 0o600))
}

// unwritten adds a hint for the usual reasons why files cannot be written in dir.
func unwritten(what, dir string, err error) error {
	if err == nil {
		return nil
	}
	e := exitcode.Errorf(exitcode.Failed, "%s: %w", what, err)
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return e.WithHint("make room on the disk of %s (df -h %s); then run the same command again", dir, dir)
	case errors.Is(err, syscall.EROFS):
		return e.WithHint("mount the disk of %s writable (dmesg | tail shows why it is not); then run the same command again", dir)
	case errors.Is(err, fs.ErrPermission):
		return e.WithHint("run it as root")
	}
	return e
}
