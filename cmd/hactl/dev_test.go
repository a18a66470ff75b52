package main

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/dev"
	"github.com/hactl/hactl/internal/units/child"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// Without a configuration on this machine, a user probably means the cluster of hactl dev.
func TestADevClusterThatRunsIsSuggested(t *testing.T) {
	state := t.TempDir()
	e := &env{getenv: variables{"XDG_STATE_HOME": state}.get}
	dir := defaultDevDir(e)
	m1 := layout.Layout{Root: filepath.Join(dir, "m1")}
	missing := func(path string) error {
		err := exitcode.Errorf(exitcode.Usage, "read the configuration: %w", &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist})
		return err.WithHint("hactl config print-defaults")
	}
	hint := func(err error, args ...string) string {
		var coded *exitcode.Error
		if !errors.As(suggestDev(t.Context(), e, args, err), &coded) || coded.Code != exitcode.Usage {
			t.Fatalf("%v", err)
		}
		return coded.Hint
	}
	own := layout.Layout{}.ConfigFile()
	if got := hint(missing(own)); got != "hactl config print-defaults" {
		t.Errorf("without one: try %s", got)
	}
	must.WriteFile(t, filepath.Join(dir, "dev.json"), `{"format": 1, "masters": 3}`)
	if got := hint(missing(own)); got != "hactl config print-defaults" {
		t.Errorf("with one that is stopped: try %s", got)
	}
	superviseNothing(t, m1)
	if got := hint(missing(own)); !strings.Contains(got, "--root "+m1.Root+";") || !strings.HasSuffix(got, "hactl dev status") {
		t.Errorf("with one that runs: try %s", got)
	}
	if got := hint(missing(own), "etcd", "member", "replace", "m2"); !strings.Contains(got, "--root "+filepath.Join(dir, "m2")+";") {
		t.Errorf("for a command about m2: try %s", got)
	}
	if got := hint(missing(filepath.Join(layout.Layout{}.PKI(), "hactl/recovery.key"))); !strings.HasPrefix(got, "hactl config print-defaults; ") || !strings.Contains(got, "--root "+m1.Root+";") {
		t.Errorf("without the recovery key: try %s", got)
	}
	if got := hint(missing("/elsewhere/cluster.yaml")); got != "hactl config print-defaults" {
		t.Errorf("without another file: try %s", got)
	}
}

// A master that has lost its directory does not keep hactl dev status from showing the others.
func TestDevStatusWithoutTheFirstMastersFiles(t *testing.T) {
	f := &dev.Directory{Dir: t.TempDir(), Info: dev.Info{Masters: 3}}
	e := testEnv(io.Discard)
	if _, err := devCluster(e, f); exitcode.HintOf(err) != "hactl dev up --dir "+f.Dir {
		t.Errorf("without any files: %#v", err)
	}
	writeConfig(t, f.Layout("m2"), clusterOf("127.0.1.1"))
	if o, err := devCluster(e, f); err != nil || o.Layout != f.Layout("m2") {
		t.Errorf("with those of m2: %+v, %v", o.Layout, err)
	}
}

func TestPurgeSaysThatBackupsGoToo(t *testing.T) {
	dir := t.TempDir()
	try(t, "", "dev", "down", "--purge", "--dir", dir).want("without --yes", exitcode.Refused, "backups", "recovery key")
	if _, err := os.Stat(dir); err != nil {
		t.Error(err)
	}
}

// superviseNothing runs a host's supervisor until the test ends.
func superviseNothing(t *testing.T, l layout.Layout) {
	t.Helper()
	s := must.Get(child.New(child.Config{Socket: l.SupervisorSocket(), NotifySocket: l.NotifySocket()}))(t)
	ended := make(chan error, 1)
	go func() { ended <- s.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	testwait.For(t, "the supervisor", 30*time.Second, func() error {
		_, err := child.NewClient(l.SupervisorSocket()).Units(t.Context())
		return err
	})
}

func TestDevUpHasOneDefaultForMasters(t *testing.T) {
	out, err := run(t.Context(), "dev", "up", "--help")
	for line := range strings.Lines(out) {
		if strings.Contains(line, "--masters") && strings.Count(line, "default") != 1 {
			t.Error(line)
		}
	}
	if err != nil || !strings.Contains(out, "--masters") {
		t.Errorf("%v: %s", err, out)
	}
}

func TestDevFaultIsOneThatTheClusterSurvives(t *testing.T) {
	for want, masters := range map[string][]string{
		"kill m1 apiserver": {"m1"},
		"stop m2":           {"m1", "m2", "m3"},
	} {
		if got := devFault(masters); got != want {
			t.Errorf("%v: hactl dev %s, want %s", masters, got, want)
		}
	}
}

func TestSignalsAreNamedAsUsersKnowThem(t *testing.T) {
	for _, c := range []struct {
		sig  syscall.Signal
		pids []int
		want string
	}{
		{syscall.SIGKILL, []int{27614}, "sent SIGKILL to 27614"},
		{syscall.SIGSTOP, []int{7, 8}, "sent SIGSTOP to 7, 8"},
		{syscall.SIGCONT, nil, "ended before SIGCONT came"},
	} {
		if got := signalled(c.sig, c.pids); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestDryRunsOfDevChangeNothing(t *testing.T) {
	dir, err := os.MkdirTemp("", "dev") // short enough for a socket's path
	must.Do(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	must.WriteFile(t, filepath.Join(dir, "dev.json"), `{"format": 1, "masters": 1}`)
	l := layout.Layout{Root: filepath.Join(dir, "m1")}
	superviseNothing(t, l)
	for command, want := range map[string]string{"stop m1": "would stop m1", "down": "would stop m1", "down --purge": "would delete " + dir} {
		try(t, "", append(strings.Fields("dev "+command), "--dry-run", "--dir", dir)...).want(command, exitcode.OK, want)
		if _, err := child.NewClient(l.SupervisorSocket()).Units(t.Context()); err != nil {
			t.Fatalf("after %s: %v", command, err)
		}
	}
	if _, talk, err := hactl(t, "", "dev", "stop", "--dir", dir); err == nil || !strings.Contains(talk, "hactl dev stop MASTER --dir "+dir) {
		t.Errorf("without a master: %v, %s", err, talk)
	}
}
