package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/jsonfile"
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

// The steps of bootstrap, join and restore, in order.
const (
	StepPreflight = "preflight" // the machine passes the checks
	StepConfig    = "config"    // the configuration is installed
	StepMeet      = "meet"      // the machines find each other
	StepSecrets   = "secrets"   // the CAs and shared keys are created or fetched
	StepFiles     = "files"     // certificates, kubeconfigs and Kubernetes' own files are written
	StepUnits     = "units"     // unit files are installed
	StepIntent    = "intent"    // this machine may create the cluster, or has a slot in it
	StepEtcd      = "etcd"      // the units are enabled, the member runs
	StepVote      = "vote"      // the member is a voter
	StepStart     = "start"     // everything else runs
	StepServe     = "serve"     // API server, balancer and singletons are ready
	StepNode      = "node"      // the master is a node if it should be; else an installed kubelet runs
)

// StepCheck is the first step of leave, which changes nothing.
const StepCheck = "check"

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

// SpareRecord marks this machine as a spare. It keeps the flags that will be needed when the
// spare replaces a master and no user is there to repeat them.
type SpareRecord struct {
	Podmaster string   `json:"podmaster,omitempty"`       // the program's path; empty: beside hactl
	Ignore    []string `json:"ignorePreflight,omitempty"` // names of checks whose errors are ignored
}

// RestoreRecord is what the journal keeps of a restore, so that a later run can continue it.
type RestoreRecord struct {
	Backup string `json:"backup"`
	// Replaces is the id of the cluster to which this machine belonged when the restore began;
	// empty: none.
	Replaces string `json:"replaces,omitempty"`
	// Asked is how the user has named a moment, and Moment the time or revision that this meant then.
	Asked  string `json:"asked,omitempty"`
	Moment string `json:"moment,omitempty"`
	// Changed is set if an earlier run of this restore had begun to change the machine. Steps only has the last run.
	Changed bool `json:"changed,omitempty"`
}

// InterruptedAt is the step at which the command was interrupted; empty: it was not.
func (r Record) InterruptedAt() string {
	if !r.Finished.IsZero() || len(r.Steps) == 0 {
		return ""
	}
	return r.Steps[len(r.Steps)-1].Name
}

// File is the path of a machine's journal.
func File(l layout.Layout) string {
	return filepath.Join(l.State(), layout.BootstrapJournalName)
}

// Read returns the machine's journal, or fs.ErrNotExist if it has none.
func Read(l layout.Layout) (Record, error) {
	path := File(l)
	text, err := os.ReadFile(path)
	if err != nil {
		return Record{}, err
	}
	var r Record
	err = json.Unmarshal(text, &r)
	if err == nil && r.Version != journalVersion {
		err = fmt.Errorf("version %d: this hactl supports version %d", r.Version, journalVersion)
	}
	if err != nil {
		return Record{}, exitcode.Errorf(exitcode.Failed, "%s: %w", path, err).WithHint("remove the file: every step notices whether its work is done")
	}
	return r, nil
}

// ReadSpare returns the record of a spare; nil if this machine is none.
func ReadSpare(l layout.Layout) *SpareRecord {
	last, _ := Read(l) // a spare has a journal
	return last.Spare
}

// ForgetMoment makes the next restore work out its moment anew. The caller holds the machine's lock.
func ForgetMoment(l layout.Layout) error {
	last, _ := Read(l) // an unreadable journal ends a restore before its first step
	if last.Restore == nil || last.Restore.Moment == "" {
		return nil
	}
	last.Restore.Asked, last.Restore.Moment = "", ""
	return (&Journal{path: File(l), Record: last}).Write()
}

// Journal is the open journal of the running command. Only one command at a time can have it
// open.
type Journal struct {
	path   string
	unlock func()
	Record
}

// Open starts a command's journal, and returns the previous command's record. It refuses
// while another process has the journal open, and if an interrupted command must be finished
// first.
func Open(l layout.Layout, command string) (*Journal, Record, error) {
	j := &Journal{path: File(l), Record: Record{Version: journalVersion, Command: command, Began: time.Now().UTC()}}
	err := makePrivate(l.State())
	if err == nil {
		j.unlock, err = steps.Lock(l.State())
	}
	if exitcode.Of(err) == exitcode.Refused {
		return nil, Record{}, err
	}
	if err != nil {
		return nil, Record{}, steps.Unwritten("journal", l.State(), err)
	}
	last, err := Read(l)
	if err == nil {
		err = mayFollow(last, command)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		j.Close()
		return nil, Record{}, err
	}
	j.Restart, j.InPlace, j.Spare = last.Restart, last.InPlace, last.Spare
	return j, last, nil
}

// makePrivate creates dir, or closes it if it has the sticky bit, as the root of a tmpfs does. There anybody can add
// files, and a unit's own user cannot replace root's. The target of a link may be shared on purpose, and is left alone.
func makePrivate(dir string) error {
	if info, err := os.Lstat(dir); err == nil && info.Mode()&fs.ModeSticky != 0 {
		return os.Chmod(dir, 0o700)
	}
	return os.MkdirAll(dir, 0o700)
}

// mayFollow refuses command if the last one was interrupted and must be finished first.
func mayFollow(last Record, command string) error {
	step := last.InterruptedAt()
	if step == "" || command == last.Command || command == CommandReset {
		return nil
	}
	if last.Command == CommandBootstrap || last.Command == CommandRestore {
		return nil // leave and reset undo what was half done
	}
	if last.Command == CommandLeave && step == StepCheck {
		return nil // it was refused or interrupted before it changed anything
	}
	return exitcode.Errorf(exitcode.Refused, "a hactl %s was interrupted on this machine at the step %s", last.Command, step).
		WithHint("hactl %s finishes it", last.Command)
}

// Close lets the next command open the journal.
func (j *Journal) Close() { j.unlock() }

// Begin implements steps.Journal.
func (j *Journal) Begin(step string) error {
	j.Steps = append(j.Steps, StepRecord{Name: step, State: steps.Begun, Changed: time.Now().UTC()})
	return j.Write()
}

// Done implements steps.Journal.
func (j *Journal) Done(note string) error {
	s := &j.Steps[len(j.Steps)-1]
	s.State, s.Note, s.Changed = steps.Done, note, time.Now().UTC()
	return j.Write()
}

// Finish records that the last step is done.
func (j *Journal) Finish() error {
	j.Finished = time.Now().UTC()
	return j.Write()
}

// Revert puts back the record that Open has returned, for a command that has changed nothing.
func (j *Journal) Revert(last Record) error {
	if last.Version == 0 { // there was none
		return os.Remove(j.path)
	}
	j.Record = last
	return j.Write()
}

// MustRestart records a unit before its file changes. A unit that needs a restart for one change
// needs it for all.
func (j *Journal) MustRestart(unit string, inPlace bool) error {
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
	return j.Write()
}

// Restarted records that a unit runs with its current file.
func (j *Journal) Restarted(unit string) error {
	j.Restart, j.InPlace = without(j.Restart, unit), without(j.InPlace, unit)
	return j.Write()
}

func without(units []string, unit string) []string {
	return slices.DeleteFunc(units, func(u string) bool { return u == unit })
}

// Write stores the record.
func (j *Journal) Write() error {
	return steps.Unwritten("journal", filepath.Dir(j.path), jsonfile.Indented.Write(j.path, j.Record))
}
