package main

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// stopping are the commands that stop a unit, a member or pods, or have that done.
var stopping = []string{
	"adopt apply", "adopt commit", "adopt undo", "apply", "bootstrap", "cert renew-ca", "cert rotate-all", "dev down", "dev drill run", "dev recover",
	"dev up", "drill run", "etcd alarm repair", "etcd defrag", "etcd member replace", "join", "leave", "maintenance begin", "maintenance end", "reboot",
	"recover", "reset", "restore", "singleton move", "upgrade apply", "upgrade finalize", "upgrade rollback", "volume restore",
}

func TestEveryCommandThatStopsSomethingOutlivesItsTerminal(t *testing.T) {
	for _, path := range stopping {
		var outlives []string
		e := testEnv(io.Discard)
		e.outlive = func(ctx context.Context, command string) context.Context {
			outlives = append(outlives, command)
			return ctx
		}
		command := &cli.Command{Name: "it", Flags: []cli.Flag{dryRunFlag()}, Action: func(*cli.Context) error { return exitcode.Errorf(exitcode.Refused, "no") }}
		recorded(e, path, command)
		app := &cli.App{Commands: []*cli.Command{command}, ExitErrHandler: func(*cli.Context, error) {}}
		_, _ = app.Run([]string{"hactl", "it"}), app.Run([]string{"hactl", "it", "--dry-run"})
		if !slices.Equal(outlives, []string{path}) {
			t.Errorf("%s: %q", path, outlives)
		}
	}
}

func TestARelayedCommandOutlivesItsTerminal(t *testing.T) {
	d := newDesk(t, `echo 'Go on?' >&2; read -r first && read -r second && echo "$first,$second."`)
	t.Setenv(terminalEnv, "stdin")
	screen, gone := io.Pipe()
	must.Do(t, screen.Close())
	var out strings.Builder
	e := &env{stdin: io.MultiReader(strings.NewReader("yes\n"), iotest.ErrReader(syscall.EIO)), stdout: &out, stderr: gone, getenv: d.getenv}
	e.outlive = func(ctx context.Context, command string) context.Context {
		out.WriteString(command + ": ")
		return ctx
	}
	if err := e.run(t.Context(), "backup", "prune", "--context=prod"); out.String() != "backup prune: yes,.\n" || err != nil {
		t.Errorf("got %q: %v", out.String(), err)
	}
}

// The machine's hactl is an older one, which SIGPIPE would end.
func TestARelayedCommandOutlivesOnlyALostConnection(t *testing.T) {
	for name, c := range map[string]struct {
		args []string
		lost bool
		want string
	}{
		"a lost connection": {[]string{"maintenance", "begin", "m2"}, true, "finished\n"},
		"Ctrl-C":            {[]string{"maintenance", "begin", "m2"}, false, "interrupted\n"},
		"a drill":           {[]string{"drill", "run", "random"}, true, "interrupted\n"},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDesk(t, `cd "$DESK"; trap 'echo interrupted >ended; exit 1' TERM; : >runs; cat
[ "$1" = maintenance ] || while :; do sleep 0.05; done
seq 100000 && seq 100000 >&2 && echo finished >ended`)
			if c.lost { // the job's input and output end once it runs
				bin := filepath.Dir(must.Get(exec.LookPath("ssh"))(t))
				must.Do(t, os.Rename(bin+"/ssh", bin+"/ssh-whole"))
				d.write(bin+"/ssh", `#!/bin/sh
case "$*" in *mkfifo*) ;; *) exec ssh-whole "$@";; esac
{ head -n 1; until [ -e runs ]; do sleep 0.05; done; } 2>/dev/null | ssh-whole "$@" 2>&1 | { head -n 1; }
exit 255`)
			}
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			ended := make(chan error, 1)
			go func() { _, err := d.run(ctx, "", c.args...); ended <- err }()
			testwait.For(t, "the command runs", time.Minute, func() error { _, err := os.Stat("runs"); return err })
			if !c.lost {
				interrupt()
			}
			err := <-ended
			if got, _ := os.ReadFile("ended"); string(got) != c.want || err == nil {
				t.Errorf("%q, want %q: %v", got, c.want, err)
			}
		})
	}
}

// The program's ssh sends the signals, to the program and to itself. Nobody reads the program's output.
func TestSignalsToTheProgram(t *testing.T) {
	for name, c := range map[string]struct {
		ssh  string
		code int
	}{
		"a hangup ends neither": {`kill -HUP $PPID $$; touch "$0.lives"; echo 'Connection refused' >&2; exit 255`, exitcode.Unreachable},
		"SIGTERM interrupts":    {`touch "$0.lives"; kill $PPID; exec sleep 3600`, exitcode.Failed},
	} {
		dir, l := t.TempDir(), rootWith(t, clusterOf("127.0.0.1"))
		must.Do(t, os.WriteFile(filepath.Join(dir, "ssh"), []byte("#!/bin/sh\n[ \"$1\" != -G ] || exit 0\n"+c.ssh), 0o700))
		reader, output, err := os.Pipe()
		must.Do(t, err)
		must.Do(t, reader.Close())
		cmd := exec.CommandContext(t.Context(), "hactl", "reboot", "--all", "--yes", "-f", l.ConfigFile())
		cmd.Env = []string{"PATH=" + strings.Join([]string{dir, os.Getenv("PATH")}, ":"), "HOME=" + dir}
		cmd.Stdout, cmd.Stderr = output, output
		if err := cmd.Run(); cmd.ProcessState.ExitCode() != c.code || !ondisk.Exists(filepath.Join(dir, "ssh.lives")) {
			t.Errorf("%s: %v, want the exit code %d, and an ssh that has lived", name, err, c.code)
		}
		must.Do(t, output.Close())
	}
}
