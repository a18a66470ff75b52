package journal

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/test/must"
)

func open(t *testing.T, l layout.Layout, command string) (*Journal, Record) {
	t.Helper()
	j, last, err := Open(l, command)
	must.Do(t, err)
	return j, last
}

func TestOnlyAStickyStateDirectoryIsClosed(t *testing.T) {
	const shared = fs.ModeSticky | 0o777
	for _, c := range []struct {
		mode, want fs.FileMode
		linked     bool
	}{{shared, 0o700, false}, {0o755, 0o755, false}, {shared, shared, true}} {
		l := layout.Layout{Root: t.TempDir()}
		dir := l.State()
		err := os.MkdirAll(dir, 0o700)
		if c.linked {
			dir = t.TempDir()
			err = errors.Join(err, os.Remove(l.State()), os.Symlink(dir, l.State()))
		}
		must.Do(t, errors.Join(err, os.Chmod(dir, c.mode)))
		j, _ := open(t, l, CommandBootstrap)
		j.Close()
		info := must.Get(os.Stat(dir))(t)
		if got := info.Mode() &^ fs.ModeDir; got != c.want {
			t.Errorf("%+v: the directory has the mode %v", c, got)
		}
	}
}

func TestJournalShowsWhereItWasInterrupted(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	if _, err := Read(l); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("no journal: %v", err)
	}
	j, _ := open(t, l, CommandBootstrap)
	for _, err := range []error{j.Begin(StepConfig), j.Done("fine"), j.MustRestart("a.service", false), j.MustRestart("b.service", true), j.Begin(StepIntent)} {
		must.Do(t, err)
	}
	j.Close() // interrupted

	j, last := open(t, l, CommandBootstrap)
	if last.InterruptedAt() != StepIntent || last.Steps[0].State != steps.Done || last.Steps[0].Note != "fine" || last.Steps[1].State != steps.Begun {
		t.Errorf("cut at %q: %+v", last.InterruptedAt(), last.Steps)
	}
	if !slices.Equal(j.Restart, []string{"a.service", "b.service"}) {
		t.Errorf("to be restarted: %v; what a run before left must not be forgotten", j.Restart)
	}
	for _, err := range []error{j.Begin(StepConfig), j.Restarted("a.service"), j.Finish()} {
		must.Do(t, err)
	}
	j.Close()
	_, last = open(t, l, CommandBootstrap)
	if last.InterruptedAt() != "" || !slices.Equal(last.Restart, []string{"b.service"}) {
		t.Errorf("finished: cut at %q, restart %v", last.InterruptedAt(), last.Restart)
	}
}

func TestOneCommandAtATime(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	j, _ := open(t, l, CommandBootstrap)
	if _, _, err := Open(l, CommandLeave); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("a second command: %v, want a refusal", err)
	}
	j.Close()
	j, _ = open(t, l, CommandLeave)
	j.Close()
}

func TestWhichCommandMayFollowAnInterruptedOne(t *testing.T) {
	for _, c := range []struct {
		cut, next string
		ok        bool
	}{
		{CommandBootstrap, CommandBootstrap, true},
		{CommandBootstrap, CommandLeave, true},
		{CommandBootstrap, CommandReset, true},
		{CommandLeave, CommandLeave, true},
		{CommandLeave, CommandReset, true},
		{CommandLeave, CommandBootstrap, false},
		{CommandReset, CommandReset, true},
		{CommandReset, CommandBootstrap, false},
		{CommandReset, CommandLeave, false},
		{CommandRestore, CommandRestore, true},
		{CommandRestore, CommandBootstrap, true}, // abandons it
		{CommandBootstrap, CommandRestore, true},
		{CommandLeave, CommandRestore, false},
		{CommandReset, CommandRestore, false},
	} {
		l := layout.Layout{Root: t.TempDir()}
		j, _ := open(t, l, c.cut)
		must.Do(t, j.Begin("some step"))
		j.Close()
		j, _, err := Open(l, c.next)
		if (err == nil) != c.ok || (err != nil && exitcode.Of(err) != exitcode.Refused) {
			t.Errorf("%s after a cut %s: %v", c.next, c.cut, err)
		}
		if err == nil {
			j.Close()
		}
	}
}

// A leave that was refused has changed nothing, so the machine is still a master.
func TestARefusedLeaveDoesNotBlockOtherCommands(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	j, _ := open(t, l, CommandLeave)
	must.Do(t, j.Begin(StepCheck))
	j.Close()
	j, _ = open(t, l, CommandBootstrap)
	j.Close()
}

func TestABrokenJournalIsReported(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, os.MkdirAll(l.State(), 0o700))
	for _, text := range []string{"", "{", `{"version": 9}`} {
		must.Do(t, os.WriteFile(File(l), []byte(text), 0o600))
		if _, _, err := Open(l, CommandBootstrap); err == nil {
			t.Errorf("%q was taken", text)
		}
	}
}

// A unit only reloads a change if nothing else of it has changed.
func TestUnitsThatMustRestartAreNotOnlyReloaded(t *testing.T) {
	for _, c := range []struct {
		changes []bool // whether a reload is enough for each
		inPlace bool
	}{{[]bool{true}, true}, {[]bool{true, true}, true}, {[]bool{false}, false}, {[]bool{true, false}, false}, {[]bool{false, true}, false}} {
		l := layout.Layout{Root: t.TempDir()}
		for _, inPlace := range c.changes { // each by a separate command that was interrupted before it acted
			j, _ := open(t, l, CommandBootstrap)
			must.Do(t, j.MustRestart("a.service", inPlace))
			j.Close()
		}
		j, _ := open(t, l, CommandBootstrap)
		if got := slices.Contains(j.InPlace, "a.service"); got != c.inPlace || !slices.Equal(j.Restart, []string{"a.service"}) {
			t.Errorf("%v: in place %v, want %v; to be restarted %v", c.changes, got, c.inPlace, j.Restart)
		}
		if err := j.Restarted("a.service"); err != nil || len(j.Restart)+len(j.InPlace) > 0 {
			t.Errorf("%v, and afterwards %v %v", err, j.Restart, j.InPlace)
		}
		j.Close()
	}
}
