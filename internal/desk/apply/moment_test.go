package apply

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/backups"
	"github.com/hactl/hactl/test/must"
)

// The same command never takes a restored cluster back again, and never drops what that cluster has stored.
func TestTheSameMomentAgain(t *testing.T) {
	for name, c := range map[string]struct {
		to                  string
		age                 time.Duration // of the earlier command
		lived, again, empty bool
		same, refused       bool
	}{
		"interrupted early":              {to: "10m ago", empty: true, same: true},
		"the old cluster is back":        {to: "latest"},
		"a day later":                    {to: "10m ago", age: 25 * time.Hour},
		"repeated on the restored":       {to: "latest", lived: true, same: true},
		"restored anew":                  {to: "10m ago", lived: true, again: true},
		"a second disaster":              {to: "latest", lived: true, empty: true, same: true, refused: true},
		"a second disaster with --again": {to: "latest", lived: true, empty: true, again: true},
	} {
		dir, memory := t.TempDir(), filepath.Join(t.TempDir(), "memory")
		from, newest := "dir://"+dir, backup.Manifest{Cluster: "prod", ID: "aaaaaaaa", Made: time.Now(), Revision: 90}
		if c.lived {
			newest.ID, newest.Revision = "bbbbbbbb", 1e9
		}
		was := restored{From: from, To: c.to, ID: "aaaaaaaa", Revision: 100, Began: time.Now().Add(-c.age)}
		must.Do(t, errors.Join(os.WriteFile(filepath.Join(dir, newest.Name()), nil, 0o600), jsonfile.Compact.Write(memory, was)))
		m := &Moment{To: c.to, Again: c.again, Memory: memory, Progress: io.Discard}
		moment, err := m.choose(t.Context(), backups.Finder{Layout: layout.Layout{Root: t.TempDir()}}, from)
		if began := m.begin(c.empty); err != nil || (moment.Revision == 100) != c.same || (exitcode.Of(began) == exitcode.Refused) != c.refused {
			t.Errorf("%s: %v, %v, %v", name, moment, err, began)
		}
	}
}
