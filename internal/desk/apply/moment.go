package apply

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/ops/backups"
)

// Moment is the moment to which a backup is restored. The masters get an ordinary backup of the state at that moment.
type Moment struct {
	To    string // as the user has typed it
	Again bool   // a cluster that this command has restored is restored anew
	// Memory is a file that has the revision of the last restore. With it the same command continues, or changes
	// nothing, although "latest" and "10m ago" mean something else by then.
	Memory   string
	Progress io.Writer

	chosen   restored
	hasLived bool // the cluster that chosen has created has made backups since
}

// restored is the content of Moment.Memory.
type restored struct {
	From     string    `json:"from"`
	To       string    `json:"to"`
	ID       string    `json:"id"` // of the backups
	Revision int64     `json:"revision"`
	Began    time.Time `json:"began"`
}

// continueFor is how long the same command means the same revision.
const continueFor = 24 * time.Hour

// write writes the backup to w, encrypted for key, and returns the name of the full backup that it is based on.
func (m *Moment) write(ctx context.Context, w *os.File, finder backups.Finder, from string, key []byte) (string, error) {
	moment, err := m.choose(ctx, finder, from)
	ids, err2 := backup.ParseIdentities(key)
	to, err3 := backup.Recipients(key, nil)
	if err := cmp.Or(err, err2, err3); err != nil {
		return "", err
	}
	p, err := finder.OpenAt(ctx, from, ids, moment)
	if err != nil {
		return "", err
	}
	defer p.Close()
	for _, warning := range p.Warnings {
		fmt.Fprintln(m.Progress, "warning: "+plain.Text(warning))
	}
	fmt.Fprintf(m.Progress, "%s as of %s: everything written later is lost\n", plain.Text(p.Manifest.Cluster), p.Reached)
	m.chosen = restored{From: from, To: m.To, ID: p.Manifest.ID, Revision: p.Revision, Began: cmp.Or(m.chosen.Began, time.Now())}
	return p.Name, backups.Explain(p.Name, p.WriteBackup(ctx, w, to, filepath.Dir(w.Name())))
}

// choose returns the moment that m.To means: the same as last time, if that was the same command.
func (m *Moment) choose(ctx context.Context, finder backups.Finder, from string) (chain.Moment, error) {
	moment, err := chain.ParseMoment(m.To, time.Now())
	was, _ := jsonfile.Read[restored](m.Memory) // without it there is nothing to continue
	if err != nil || was.From != from || was.To != m.To || time.Since(was.Began) > continueFor || moment.Revision != 0 {
		return moment, err
	}
	destination, _ := backups.SplitName(from)
	all, err := finder.List(ctx, destination)
	if err != nil {
		return moment, err
	}
	lived := slices.ContainsFunc(all.Backups, func(b backups.Stored) bool {
		return b.ID != was.ID && b.Revision > was.Revision && b.Made.After(was.Began.Add(-time.Hour)) // the clocks may differ
	})
	restoresAnew := lived && m.Again
	latestIsUnchanged := !lived && moment == (chain.Moment{}) // unless the old cluster has been brought back
	if restoresAnew || latestIsUnchanged {
		return moment, nil
	}
	m.chosen, m.hasLived = was, lived
	fmt.Fprintf(m.Progress, "the same command has begun to restore revision %d, and goes on with it; for another moment, give a time or a revision\n",
		was.Revision)
	return chain.Moment{Revision: was.Revision}, nil
}

// begin remembers the revision, before the first master is changed. It refuses to repeat an earlier restore on
// empty masters if its cluster has run since: that cluster has been lost, too. m may be nil.
func (m *Moment) begin(empty bool) error {
	if m == nil {
		return nil
	}
	if empty && m.hasLived {
		return exitcode.Errorf(exitcode.Refused, "the same command has already restored revision %d, and that cluster has made newer backups since",
			m.chosen.Revision).
			WithHint("--to latest --again restores what that cluster had; --to %d repeats the earlier restore", m.chosen.Revision)
	}
	return jsonfile.Compact.MkdirWrite(m.Memory, m.chosen)
}
