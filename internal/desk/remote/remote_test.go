package remote

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/remotetest"
	"github.com/hactl/hactl/test/testwait"
)

func session(t *testing.T, cfg Config) func(name string) *Host {
	t.Helper()
	remotetest.FakeSSH(t)
	s := must.Get(Open(cfg))(t)
	t.Cleanup(s.Close)
	return func(name string) *Host { return s.Host(config.Machine{Name: name, SSH: config.SSH{Host: name}}) }
}

var odd = []string{"", "a b", "'", `"`, `\`, `\'`, "$(false)", "`false`", "a\nb", "*", "-n", "; exit 1", "é", mark + "\n"}

func TestCommandsIgnoreTheLoginsUmask(t *testing.T) {
	host := session(t, Config{})("m1")
	fake := must.Get(exec.LookPath("ssh"))(t)
	replace(t, "ssh", "umask 077; exec "+fake+` "$@"`)
	if out, err := host.Output(t.Context(), "sh", "-c", "umask; echo $LOGIN_UMASK"); err != nil || string(out) != "0022\n0077\n" {
		t.Errorf("%q, %v", out, err)
	}
}

func TestArgumentsStayText(t *testing.T) {
	out, err := session(t, Config{})("m1").Output(t.Context(), append([]string{"printf", `%s\0`}, odd...)...)
	if got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00"); err != nil || !slices.Equal(got, odd) {
		t.Fatalf("got %q, %v", got, err)
	}
}

func TestCommandsWaitForAFreeSession(t *testing.T) {
	host, dir := session(t, Config{})("m1"), t.TempDir()
	var all errgroup.Group
	for range 30 {
		all.Go(func() error {
			_, err := host.Output(t.Context(), "sh", "-ec", `cd "$0"; touch $$; sleep 0.3; test $(ls | wc -l) -le 10; rm $$`, dir)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		t.Errorf("more ran at once than sshd allows: %v", err)
	}
}

func FuzzCommandLine(f *testing.F) {
	for _, s := range odd {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, arg string) {
		arg = strings.ReplaceAll(arg, "\x00", "")
		if out, err := exec.Command("sh", "-c", commandLine("printf", "%s", arg)).Output(); err != nil || string(out) != arg {
			t.Fatalf("%q became %q, %v", arg, out, err)
		}
	})
}

func TestThePasswordIsAskedOnceAndOnlySudoGetsIt(t *testing.T) {
	t.Setenv("REMOTE_PASSWORD", "open sesame")
	asked := 0
	host := session(t, Config{Password: func() (string, error) { asked++; return "open sesame", nil }})
	cat := func(name string, c Command, want string) {
		t.Helper()
		var out bytes.Buffer
		c.Args, c.Stdout = []string{"cat"}, &out
		if err := host(name).Run(t.Context(), c); err != nil || out.String() != want {
			t.Errorf("%s got %q, %v; want %q", name, &out, err, want)
		}
	}
	cat("m1", Command{Stdin: strings.NewReader("a\nb")}, "a\nb")
	cat("m2", Command{Secret: `to\ken`}, "to\\ken\n")
	t.Setenv("REMOTE_PASSWORD", "") // sudoers has changed
	cat("m1", Command{Stdin: strings.NewReader("data")}, "data")
	cat("m1", Command{}, "")
	if asked != 1 {
		t.Errorf("asked %d times", asked)
	}
}

func TestAWrongPasswordIsTriedOnce(t *testing.T) {
	t.Setenv("REMOTE_PASSWORD", "right")
	h := session(t, Config{Password: func() (string, error) { return "wrong", nil }})("m1")
	for range 2 {
		if _, err := h.Output(t.Context(), "true"); !errors.Is(err, ErrLogin) || strings.Contains(err.Error(), "wrong") {
			t.Fatal(err)
		}
		t.Setenv("REMOTE_PASSWORD", "wrong") // a second try would succeed
	}
}

func TestFailuresAreToldApart(t *testing.T) {
	t.Setenv("REMOTE_DOWN", "down")
	t.Setenv("REMOTE_UNKNOWN", "new")
	t.Setenv("REMOTE_SILENT", "silent")
	host := session(t, Config{Batch: true})
	for name, want := range map[string]error{"down": ErrUnreachable, "new": ErrLogin} {
		if _, err := host(name).Output(t.Context(), "true"); !errors.Is(err, want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	var exit *ExitError
	out, err := host("m1").Output(t.Context(), "sh", "-c", "echo half; echo Permission denied >&2; exit 3")
	if !errors.As(err, &exit) || exit.Code != 3 || string(out) != "half\n" {
		t.Errorf("%q, %v", out, err)
	}
	if _, err := session(t, Config{Connect: time.Millisecond})("silent").Output(t.Context(), "true"); !errors.Is(err, ErrUnreachable) {
		t.Error(err)
	}
}

// The command is in a session of its own, as it would be on another machine.
func TestACommandEndsWithItsConnection(t *testing.T) {
	ended := filepath.Join(t.TempDir(), "ended")
	cmd := exec.Command("sh", "-c", tethered(0), "sh", "sh", "-c", `trap 'kill -KILL $!; touch "$0"; exit' TERM; sleep 3600 & echo runs; wait`, ended)
	stdin, _ := cmd.StdinPipe()
	stdout, _ := cmd.StdoutPipe()
	must.Do(t, cmd.Start())
	_, _ = io.WriteString(stdin, mark+"\n\n")
	must.Get(io.ReadFull(stdout, make([]byte, len(mark+"\nruns\n"))))(t)
	_ = stdin.Close()
	testwait.For(t, "SIGTERM", time.Minute, func() error { _, err := os.Stat(ended); return err })
	_ = cmd.Wait()
}

func TestRunReturnsTheCauseOfItsContext(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	r, w := io.Pipe()
	go func() {
		_, _ = r.Read(make([]byte, 16))
		cancel(io.ErrNoProgress)
	}()
	err := session(t, Config{})("m1").Run(ctx, Command{Args: []string{"sh", "-c", "echo; exec sleep 3600"}, Stdout: w})
	if !errors.Is(err, io.ErrNoProgress) {
		t.Fatal(err)
	}
}
