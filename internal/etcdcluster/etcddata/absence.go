package etcddata

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/datadir"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config/layout"
)

const (
	// maxClockSkew is how far the clocks of two masters may differ.
	maxClockSkew = 2 * time.Second
	// maxStartTime is how long a start may write to the log by itself.
	maxStartTime = 10 * time.Second
	// minRecoveryDelay is the least time between the loss of a quorum and a recovery by a
	// person.
	minRecoveryDelay = 10 * time.Second
	// maxAbsences is how many absences are kept, so that a member that fails again and again
	// does not fill the disk.
	maxAbsences = 100
)

// absence is a period without writes to a member: from the last one to its next start. It is
// kept in layout.EtcdAbsencesName until the other masters have said what happened meanwhile.
type absence struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to,omitzero"` // zero: not over yet
}

func (a absence) includes(t time.Time) bool {
	over := !a.To.IsZero() && t.After(a.To.Add(maxClockSkew))
	return !t.Before(a.From.Add(-maxClockSkew)) && !over
}

// Yields reports whether the member with these directories gives up its data in favour of g, which
// replaces its generation. It does if it was off, or without a quorum, when g began, and has
// hardly served since. Otherwise it has writes that g does not have, and an operator must decide;
// the same if a clock is wrong. After the restore of a backup it always yields, because a
// person has already decided to go back in time, whatever was written.
func Yields(stateDir, dataDir string, g Generation) bool {
	last, err := LastWrite(dataDir)
	switch {
	case err != nil || g.Began.IsZero():
		return true // there is nothing to lose, or another tool began g, so the time is unknown
	case g.Cause == Restoring:
		return true
	case g.Began.After(time.Now().Add(maxClockSkew)):
		return false // by this clock g has not begun yet, so it is unknown whether the member was off
	}
	return slices.ContainsFunc(append(readAbsences(stateDir), absence{From: last}), func(a absence) bool { return a.includes(g.Began) })
}

// GenerationStart returns the start of a new generation whose data was last written at
// written. This is now, unless the clock has gone back since.
func GenerationStart(now, written time.Time) time.Time {
	if now.After(written) {
		return now
	}
	return written.Add(minRecoveryDelay)
}

// LastWrite returns when the log in dataDir was last written, or an error if there is none.
func LastWrite(dataDir string) (time.Time, error) {
	dir := datadir.ToWALDir(dataDir)
	names, err := fileutil.ReadDir(dir, fileutil.WithExt(".wal")) // sorted
	if err != nil {
		return time.Time{}, err
	}
	if len(names) == 0 {
		return time.Time{}, fs.ErrNotExist
	}
	fi, err := os.Stat(filepath.Join(dir, names[len(names)-1]))
	if err != nil {
		return time.Time{}, err
	}
	return fi.ModTime().UTC(), nil
}

// RecordReturn records that the member starts now, and since when it was off. A member without a
// log is new, and was never off.
func RecordReturn(stateDir, dataDir string, now time.Time) error {
	last, err := LastWrite(dataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return RemoveNote(stateDir, layout.EtcdAbsencesName)
	}
	if err != nil {
		return err
	}
	all := readAbsences(stateDir)
	if n := len(all); n > 0 && last.Before(all[n-1].To.Add(maxStartTime)) {
		all[n-1].To = now // between the two it had only started
	} else {
		all = append(all, absence{last, now})
	}
	return jsonfile.Line.Write(filepath.Join(stateDir, layout.EtcdAbsencesName), all[max(0, len(all)-maxAbsences):])
}

// readAbsences returns nil if the file cannot be read. The member then keeps its data.
func readAbsences(stateDir string) []absence {
	all, _ := jsonfile.Read[[]absence](filepath.Join(stateDir, layout.EtcdAbsencesName))
	return all
}
