package reboot

import (
	"bufio"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/desk/identity"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/test/must"
)

// shell runs the scripts for real, on files in a directory. Its PATH cannot find the real systemctl.
type shell struct {
	dir    string
	mutate *strings.Replacer
}

func newShell(t *testing.T) (*machine, *shell) {
	s := &shell{dir: t.TempDir(), mutate: strings.NewReplacer()}
	for _, name := range []string{"sh", "cat", "sync", "rm", "flock", "mkfifo", "base64", "tr"} {
		path := must.Get(exec.LookPath(name))(t)
		must.Do(t, os.Symlink(path, s.file(name)))
	}
	s.write(t, "systemctl", "#!/bin/sh\necho \"$@\" >>asked\n")
	s.write(t, "boot_id", "first\n")
	return &machine{host: s}, s
}

func (s *shell) file(path string) string { return filepath.Join(s.dir, filepath.Base(path)) }

func (s *shell) write(t *testing.T, name, text string) {
	must.Do(t, os.WriteFile(s.file(name), []byte(text), 0o700))
}

func (s *shell) read(name string) string {
	text, _ := os.ReadFile(s.file(name))
	return string(text)
}

func (*shell) Disconnect() {}

func (s *shell) Run(_ context.Context, c remote.Command) error {
	args := slices.Clone(c.Args)
	for i, a := range args {
		if args[i] = s.mutate.Replace(a); a == bootFile || a == markFile || a == lockFile || slices.Contains(identity.Files(), a) {
			args[i] = s.file(a)
		}
	}
	cmd := exec.Command(s.file(args[0]), args[1:]...)
	cmd.Args[0], cmd.Dir, cmd.Env, cmd.Stdout = args[0], s.dir, []string{"PATH=" + s.dir}, c.Stdout
	err := cmd.Run()
	if exit, ran := errors.AsType[*exec.ExitError](err); ran {
		return &remote.ExitError{Code: exit.ExitCode()}
	}
	return err
}

func TestTheMark(t *testing.T) {
	m, s := newShell(t)
	inspect := func(command string, marked, rebooted bool) {
		t.Helper()
		if err := m.inspect(t.Context(), command); err != nil || marked != (m.marked != "") || rebooted != m.rebooted() {
			t.Fatalf("%+v, %v; want marked %v, rebooted %v", m, err, marked, rebooted)
		}
	}
	inspect("a", false, false)
	if err := m.reboot(t.Context(), "a"); err != nil || s.read("asked") != "reboot\n" {
		t.Fatalf("%v; systemctl %q", err, s.read("asked"))
	}
	inspect("a", true, false)
	s.write(t, "boot_id", "second\n")
	inspect("a", true, true)
	inspect("b", false, false)
	s.write(t, markFile, s.read(markFile)[:30]) // a full disk
	inspect("a", false, false)
	if err := m.unmark(t.Context()); err != nil || s.read(markFile) != "" {
		t.Fatalf("%v; the mark is %q", err, s.read(markFile))
	}
	s.write(t, "systemctl", "#!/bin/sh\nexit 1\n") // an inhibitor
	if m.reboot(t.Context(), "a") == nil {
		t.Error("systemctl has failed, and there is no error")
	}
}

func TestOnlyTheBootThatWasSeenIsEnded(t *testing.T) {
	for _, mutated := range []bool{false, true} {
		m, s := newShell(t)
		if m.boot = "an earlier one"; mutated {
			s.mutate = strings.NewReplacer("|| exit 0", "")
		}
		if err := m.reboot(t.Context(), ""); err != nil || mutated != (s.read("asked") != "") {
			t.Errorf("mutated %v: %v; systemctl %q", mutated, err, s.read("asked"))
		}
	}
}

func TestTheCommandsOutputAndExitCode(t *testing.T) {
	m, _ := newShell(t)
	var out strings.Builder
	err := m.execute(t.Context(), `echo "$DEBIAN_FRONTEND" 'it''s $1'; echo oh >&2; exit 7`, &out)
	if exit, _ := errors.AsType[*remote.ExitError](err); exit == nil || exit.Code != 7 || out.String() != "noninteractive its $1\noh\n" {
		t.Errorf("%v, %q", err, &out)
	}
}

func TestACommandThatUpgradesHactlIsReported(t *testing.T) {
	for _, tool := range []string{"dpkg-query", "rpm"} {
		m, s := newShell(t)
		s.write(t, tool, "#!/bin/sh\ncat version\n")
		s.write(t, "version", "1\n")
		for _, changes := range []bool{true, false} {
			var out strings.Builder
			if err := m.execute(t.Context(), "echo 2 >version", &out); err != nil || strings.HasPrefix(out.String(), "warning:") != changes {
				t.Errorf("%s, with a change %v: %v, %q", tool, changes, err, &out)
			}
		}
	}
}

// The desk goes away during the command, and another one wants to reboot the machine.
func TestTheCommandOutlivesItsConnection(t *testing.T) {
	m, s := newShell(t)
	m.boot = "first"
	r, w, err := os.Pipe()
	must.Do(t, err)
	defer w.Close()
	done := make(chan error, 1)
	go func() {
		done <- m.execute(t.Context(), `mkfifo go; echo begun; cat go; i=0; while [ $((i+=1)) -lt 50000 ]; do echo unpacking; done; echo all >finished`, w)
	}()
	if line, err := bufio.NewReader(r).ReadString('\n'); line != "begun\n" {
		t.Fatalf("%q, %v", line, err)
	}
	r.Close()
	if err := m.reboot(t.Context(), ""); err == nil || !strings.Contains(err.Error(), "still running") || s.read("asked") != "" {
		t.Errorf("%v; systemctl %q", err, s.read("asked"))
	}
	s.write(t, "go", "")
	if err := <-done; err != nil || s.read("finished") != "all\n" {
		t.Errorf("%v; finished: %q", err, s.read("finished"))
	}
}
