package etcddata

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// RecordDifference records that the data of this machine's member differs from the majority's. From
// then on the member serves no client until a majority has the same data as it.
func RecordDifference(stateDir, why string) error {
	return note{Why: why, Differs: true}.write(stateDir, layout.EtcdFaultName)
}

// RecordUnreadable records for the agent that the data of this machine's member cannot be read, and
// returns that as an error.
func RecordUnreadable(stateDir string, cause error) error {
	err := fmt.Errorf("its data cannot be read: %w", cause)
	return errors.Join(err, WriteNote(stateDir, layout.EtcdFaultName, wire.OneLine(err.Error())))
}

// Differs reports whether RecordDifference was called for the machine's present member.
func Differs(stateDir string) bool {
	n := readNote(stateDir, layout.EtcdFaultName)
	return n.Differs && n.whyIfCurrent(stateDir) != ""
}

func writeJSON(stateDir, file string, v any) error {
	return jsonfile.Line.Write(filepath.Join(stateDir, file), v)
}

// note is the content of a note file. These are in the state directory, and say why the member's
// data cannot be used:
//
//	layout.EtcdRejoinName    the member is being rebuilt
//	layout.EtcdFaultName     its data is damaged
//	layout.EtcdOutdatedName  its data is older than what it had confirmed to the others
//	layout.EtcdDivergedName  it has acknowledged writes that the others lack
//	layout.EtcdStartingName  it is reading its data; a start that finds this knows that the last one died there
type note struct {
	MemberID string `json:"memberID"` // the machine's member when the note was written
	Why      string `json:"why"`
	Differs  bool   `json:"differs,omitempty"` // see RecordDifference
}

// WriteNote records why in one of the note files, for the machine's present member.
func WriteNote(stateDir, file, why string) error { return note{Why: why}.write(stateDir, file) }

// write writes the note for the machine's present member.
func (n note) write(stateDir, file string) error {
	in, err := ReadIntent(stateDir)
	if err != nil {
		return err
	}
	n.MemberID = in.MemberID
	return writeJSON(stateDir, file, n)
}

// readNote returns an empty note if there is none, or it cannot be read.
func readNote(stateDir, file string) note {
	n, _ := jsonfile.Read[note](filepath.Join(stateDir, file))
	return n
}

// whyIfCurrent returns the note's reason if it is about the machine's present member, or else
// "".
func (n note) whyIfCurrent(stateDir string) string {
	if in, err := ReadIntent(stateDir); err != nil || in.MemberID != n.MemberID {
		return ""
	}
	return n.Why
}

// RemoveNote removes a note file, if it exists.
func RemoveNote(stateDir, file string) error {
	return ondisk.Remove(filepath.Join(stateDir, file))
}

// Fault returns what was wrong with the data of this machine's member at its last start, or "".
func Fault(stateDir string) string { return CurrentNote(stateDir, layout.EtcdFaultName) }

// CurrentNote returns the reason in a note file if that is about the machine's present member, or else "".
func CurrentNote(stateDir, file string) string {
	return readNote(stateDir, file).whyIfCurrent(stateDir)
}

// BeginRejoin records that this machine is to become a new member, and why. Rejoining returns
// this until EndRejoin.
func BeginRejoin(stateDir, why string) error {
	if Rejoining(stateDir) != "" {
		return nil
	}
	return WriteNote(stateDir, layout.EtcdRejoinName, why)
}

// Rejoining returns why this machine is becoming a new member, or "" if it is not.
func Rejoining(stateDir string) string { return readNote(stateDir, layout.EtcdRejoinName).Why }

// Rejoined reports whether Rejoin is done, so that the new member only has to be started.
func Rejoined(stateDir string) bool {
	n := readNote(stateDir, layout.EtcdRejoinName)
	return n.Why != "" && n.whyIfCurrent(stateDir) == ""
}

// EndRejoin records that the new member is running.
func EndRejoin(stateDir string) error { return RemoveNote(stateDir, layout.EtcdRejoinName) }

// Outdated returns why this machine's member has to be rebuilt although its data is whole, or "".
func Outdated(stateDir string) string { return CurrentNote(stateDir, layout.EtcdOutdatedName) }

// Diverged returns which masters lack writes that this machine's member has acknowledged, or "". An operator
// must then decide which data to keep.
func Diverged(stateDir string) string { return CurrentNote(stateDir, layout.EtcdDivergedName) }
