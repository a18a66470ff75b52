package checkpoint

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

type master struct {
	*testing.T
	layout.Layout
}

var leaf = filepath.Join(machine.PKI(), "apiserver.crt")

func newMaster(t *testing.T) master {
	m := master{t, layout.Layout{Root: t.TempDir()}}
	m.set("old", append(shared(), leaf, machine.ConfigFile())...)
	return m
}

func (m master) set(text string, names ...string) {
	m.Helper()
	for _, name := range names {
		must.Do(m.T, atomicfile.MkdirWrite(m.Under(name), []byte(text), 0o600, 0o700))
	}
}

func (m master) all() files {
	m.Helper()
	keys, err := readKeys(m.Layout)
	config, err2 := readConfig(m.Layout)
	must.Do(m.T, errors.Join(err, err2))
	maps.Copy(keys, config)
	return keys
}

func (m master) returnsTo(clusterID string, want files) {
	m.Helper()
	c := must.Get(Open(m.Layout, clusterID))(m.T)
	must.Do(m.T, c.PutBack())
	if got := m.all(); !maps.EqualFunc(got, want, file.equal) {
		m.Errorf("back in %s: %v, want %v", clusterID, got, want)
	}
}

// A restore is interrupted after it replaced the files, and another one begins. Its undo is
// interrupted, too.
func TestFilesThatDoNotFitTheDataAreNeverSaved(t *testing.T) {
	m := newMaster(t)
	old := m.all()
	must.Do(m.T, Begin(m.Layout, "a", "first"))
	m.set("restored", append(shared(), leaf, machine.ConfigFile(), filepath.Join(machine.ConfigDropIns(), "more.yaml"))...)
	restored := m.all()
	must.Do(m.T, Begin(m.Layout, "a", "second"))
	must.Do(m.T, Begin(m.Layout, "", "second")) // it is joining
	if c, pending := Pending(m.Layout); !pending || c.Back != "a" || c.Backup != "second" {
		t.Errorf("pending: %+v, %v", c, pending)
	}
	must.Do(m.T, Finish(m.Layout))

	must.Do(m.T, BeginUndo(m.Layout, "b", "a"))
	m.set("old", leaf, shared()[0])
	must.Do(m.T, BeginUndo(m.Layout, "b", "a"))
	must.Do(m.T, BeginUndo(m.Layout, "a", "a"))
	m.returnsTo("a", old)
	m.returnsTo("b", restored)
}

func TestAFinishedChangeFreesItsCopy(t *testing.T) {
	for _, finish := range []func(layout.Layout) error{Finish, AwaitStart} {
		m := newMaster(t)
		must.Do(m.T, errors.Join(Begin(m.Layout, "a", "given up"), finish(m.Layout)))
		m.set("rotated", shared()...)
		rotated := m.all()
		must.Do(m.T, Begin(m.Layout, "a", "next"))
		m.set("restored", shared()...)
		m.returnsTo("a", rotated)
	}
}

func TestWhatIsNotPutBack(t *testing.T) {
	m := newMaster(t)
	must.Do(m.T, errors.Join(Begin(m.Layout, "a", "backup"), Finish(m.Layout)))
	m.set("renewed", leaf)
	m.returnsTo("a", m.all())

	must.Do(m.T, errors.Join(os.Remove(m.Under(shared()[0])), os.Remove(m.ConfigFile()), Begin(m.Layout, "lost", "backup")))
	m.set("restored", append(shared(), machine.ConfigFile())...)
	m.returnsTo("lost", m.all())

	for _, id := range []string{"", "unknown"} {
		if _, err := Open(m.Layout, id); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%q: %v", id, err)
		}
	}
	if fi, err := os.Stat(Dir(m.Layout, "a")); err != nil || os.Geteuid() == 0 && fi.Mode().Perm() != 0 {
		t.Errorf("services can read the copy: %v, %v", fi, err)
	}
}

func TestOnlyAnAbandonedRestoreLosesItsCopy(t *testing.T) {
	for startsIn, kept := range map[string]bool{"a": false, "restored": true, "": true} {
		m := newMaster(t)
		must.Do(m.T, errors.Join(Begin(m.Layout, "a", "backup"), Settle(m.Layout, startsIn)))
		_, pending := Pending(m.Layout)
		if _, err := Open(m.Layout, "a"); (err == nil) != kept || pending {
			t.Errorf("started in %q: the copy: %v; pending: %v", startsIn, err, pending)
		}
	}
}
