package pki

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// errCut simulates a power cut.
var errCut = errors.New("cut")

// The power fails at each write in turn. The next run completes the set, and keeps what was
// already written.
func TestInterruptedAtEachWrite(t *testing.T) {
	_, _, prepared := master(t)
	scenarios := map[string]struct {
		from string
		at   time.Time
		lose []string // suffixes of files
	}{
		"first making":      {"", start, nil},
		"leaves expired":    {prepared, start.Add(leafLifetime + time.Hour), nil},
		"leaves' keys lost": {prepared, start, leafNames},
	}
	for name, sc := range scenarios {
		t.Run(name, func(t *testing.T) {
			for n := 0; ; n++ {
				conf := t.TempDir()
				if sc.from != "" {
					must.Do(t, os.CopyFS(conf, os.DirFS(sc.from)))
				}
				s, clk := newStore(t, filepath.Join(conf, "pki"))
				clk.t = sc.at
				for _, l := range sc.lose {
					remove(t, s.file(l+".key"))
				}
				if done := cutAt(t, s, conf, n); done {
					if n == 0 {
						t.Fatal("nothing was written at all")
					}
					return
				}
			}
		})
	}
}

// cutAt makes write n and all later ones fail, checks that the next run repairs the set, and
// reports whether there was no write n.
func cutAt(t *testing.T, s *Store, conf string, n int) (done bool) {
	t.Helper()
	writes := 0
	s.write = func(path string, data []byte, perm fs.FileMode) error {
		if writes++; writes <= n {
			return fastWrite(path, data, perm)
		}
		// A temporary file is left behind, like after a real power cut.
		must.WriteFile(t, filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".tmp-123"), string(data[:len(data)/2]))
		return errCut
	}
	_, err := ensureAll(s, conf)
	if writes <= n {
		must.Do(t, err)
		return true
	}
	if !errors.Is(err, errCut) {
		t.Fatalf("cut %d: %v", n, err)
	}
	before := tree(t, s.dir)
	s.write = fastWrite
	mustEnsure(t, s, conf)
	if again := mustEnsure(t, s, conf); len(again) > 0 {
		t.Errorf("cut %d: not whole after one run: %v", n, again)
	}
	now := tree(t, conf)
	for _, f := range caFiles() {
		if old, ok := before[f]; ok && old != now["pki/"+f] {
			t.Errorf("cut %d: %s was made a second time", n, f)
		}
	}
	for f := range now {
		if strings.Contains(f, "tmp-") || strings.Contains(f, creationMarker) {
			t.Errorf("cut %d: %s is left", n, f)
		}
	}
	return false
}
