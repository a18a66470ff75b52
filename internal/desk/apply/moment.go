package apply

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/ops/backups"
)

// Moment is the moment to which a backup is restored. The masters get an ordinary backup of the state at that moment.
type Moment struct {
	To string // as the user has typed it
	// Memory is a file that has the revision while the restore is unfinished. With it the same command
	// continues, although "latest" and "10m ago" mean something else by then.
	Memory   string
	Progress io.Writer

	found unfinished
}

// unfinished is the content of Moment.Memory.
type unfinished struct {
	From     string    `json:"from"`
	To       string    `json:"to"`
	Revision int64     `json:"revision"`
	Began    time.Time `json:"began"`
}

// continueFor is how long the same command means the same revision.
const continueFor = 24 * time.Hour

// write writes the backup to w, encrypted for key, and returns the name of the full backup that it is based on.
func (m *Moment) write(ctx context.Context, w *os.File, finder backups.Finder, from string, key []byte) (string, error) {
	moment, err := chain.ParseMoment(m.To, time.Now())
	ids, err2 := backup.ParseIdentities(key)
	to, err3 := backup.Recipients(key, nil)
	if err := cmp.Or(err, err2, err3); err != nil {
		return "", err
	}
	if was, err := jsonfile.Read[unfinished](m.Memory); err == nil && was.From == from && was.To == m.To && time.Since(was.Began) < continueFor {
		moment = chain.Moment{Revision: was.Revision}
		fmt.Fprintln(m.Progress, "continuing the unfinished restore; to choose another moment, give a time or a revision")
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
	m.found = unfinished{From: from, To: m.To, Revision: p.Revision}
	return p.Name, backups.Explain(p.Name, p.WriteBackup(ctx, w, to, filepath.Dir(w.Name())))
}

// begin remembers the revision, before the first master is changed. m may be nil.
func (m *Moment) begin() error {
	if m == nil {
		return nil
	}
	m.found.Began = time.Now()
	return jsonfile.Compact.MkdirWrite(m.Memory, m.found)
}

// Finish forgets the revision. m may be nil.
func (m *Moment) Finish() {
	if m != nil {
		_ = os.Remove(m.Memory) // it may not exist, and expires anyway
	}
}
