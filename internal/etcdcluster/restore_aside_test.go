package etcdcluster

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// After two restores there are two folders with old data, and only one has those of before both. It
// must be clear which, and data that are put back keep their generation.
func TestWhichOldDataAreWhich(t *testing.T) {
	t.Parallel()
	ms := newMasters(t, 1)
	m := ms[0]
	startAll(ms)
	file := filepath.Join(t.TempDir(), "snapshot")
	if _, err := adminOf(ms).Save(within(t), file, nil); err != nil {
		t.Fatal(err)
	}
	if err := m.stopNow(); err != nil {
		t.Fatal(err)
	}
	own := func() Generation {
		t.Helper()
		g, err := ReadGeneration(m.cfg.StateDir)
		if err != nil {
			t.Fatal(err)
		}
		return g
	}
	restore := func(from string) (Restored, Generation) {
		t.Helper()
		r, err := Restore(m.cfg, Source{Database: open(t, file), Cause: Restoring, From: from, Unlabelled: from == "two"})
		if err != nil {
			t.Fatal(err)
		}
		return r, own()
	}
	founded := own()
	first, one := restore("one")
	second, two := restore("two")
	if one.Label() != first.ClusterID || two.Label() != "" {
		t.Errorf("labels %q and %q; want only the first", one.Label(), two.Label())
	}
	expect := func(want ...string) {
		t.Helper()
		all := ListAside(m.cfg.DataDir)
		if len(all) != len(want) {
			t.Fatalf("%v, want %q", all, want)
		}
		for i, a := range all {
			if !strings.Contains(a.String(), want[i]) || a.Written.IsZero() {
				t.Errorf("%s is %q, want %q", a.Dir, a, want[i])
			}
		}
		if dirs, err := filepath.Glob(m.cfg.DataDir + ".*-*"); err != nil || len(dirs) != len(want) {
			t.Errorf("there are %q, %v; want %d folders with data", dirs, err, len(want))
		}
	}
	expect("restored from one", "generation 1, founded")
	putBack := func(aside string) {
		t.Helper()
		if _, err := PutBack(m.cfg, aside); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(aside); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("an empty folder is left: %v", err)
		}
	}
	putBack(second.Aside)
	expect("restored from two", "generation 1, founded")
	if g := own(); g.ClusterID != one.ClusterID || g.From != "one" || !two.LeftBy(m.cfg.StateDir) {
		t.Errorf("with the first restore's data it is in %+v", g)
	}
	putBack(first.Aside)
	expect("restored from one", "restored from two")
	if g := own(); g.ClusterID != founded.ClusterID || !one.LeftBy(m.cfg.StateDir) {
		t.Errorf("with the original data it is in %+v", g)
	}

	// Another master may still be in a restored generation that this one never knew.
	before, later := one, one
	before.ClusterID, before.Began = "b", time.Now().Add(-time.Minute)
	later.ClusterID, later.Began = "c", time.Now().Add(time.Minute)
	if !before.LeftBy(m.cfg.StateDir) || later.LeftBy(m.cfg.StateDir) {
		t.Error("an undone restore counts as undone until the next one")
	}
}
