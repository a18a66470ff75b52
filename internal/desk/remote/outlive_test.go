package remote

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/flock"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestACommandOutlivesOnlyALostConnection(t *testing.T) {
	const script = `cd "$1"; trap 'echo interrupted >ended; exit 1' TERM; echo; until [ -e go ]; do sleep 0.05; done; echo finished >ended`
	lost := exitcode.Errorf(exitcode.Unreachable, "the lock was lost")
	host := session(t, Config{})("m1")
	must.Do(t, host.Login(t.Context()))
	// As on another machine, the command gets none of ssh's signals.
	replace(t, "ssh", `exec 3<&0; setsid `+must.Get(exec.LookPath("ssh"))(t)+` "$@" <&3 2>/dev/null & wait $!`)
	for name, c := range map[string]struct {
		cause error
		then  string // a script
		want  string
	}{
		"the connection is lost":  {lost, `! flock -n scratch true && touch go`, "finished\n"},
		"the next run takes over": {lost, `rmdir scratch`, "interrupted\n"},
		"Ctrl-C":                  {context.Canceled, "test -d scratch", "interrupted\n"},
		"lost, and no directory":  {lost, "touch go", "finished\n"},
		"Ctrl-C, no directory":    {context.Canceled, ":", "interrupted\n"},
	} {
		dir := t.TempDir()
		scratch := ""
		if strings.Contains(c.then, "scratch") {
			scratch = filepath.Join(dir, "scratch")
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		output, w := io.Pipe()
		go func() {
			_, _ = output.Read(make([]byte, 16))
			cancel(c.cause)
		}()
		err := host.Run(ctx, Command{Args: []string{"sh", "-c", script, "sh", dir}, Outlives: true, Scratch: scratch, Stdout: w})
		then := exec.Command("sh", "-c", c.then)
		then.Dir = dir
		if err == nil || then.Run() != nil {
			t.Fatalf("%s: %v; %s: %v", name, err, c.then, then.ProcessState)
		}
		testwait.For(t, name, time.Minute, func() error {
			if got, _ := os.ReadFile(filepath.Join(dir, "ended")); string(got) != c.want {
				return fmt.Errorf("%q, want %q", got, c.want)
			}
			return nil
		})
	}
}

func TestACommandWaitsForTheSurvivorInItsDirectory(t *testing.T) {
	dir := t.TempDir()
	survivor := must.Get(os.Open(dir))(t)
	must.Do(t, flock.Try(survivor))
	said, w := io.Pipe()
	go func() {
		_, _ = said.Read(make([]byte, 100))
		_ = os.WriteFile(filepath.Join(dir, "ended"), nil, 0o600)
		flock.Release(survivor)
	}()
	c := Command{Args: []string{"test", "-e", filepath.Join(dir, "ended")}, Outlives: true, Scratch: dir, Stderr: w}
	must.Do(t, session(t, Config{})("m1").Run(t.Context(), c))
}

// An ssh that may ask is in the terminal's process group. OpenSSH leaves a signal ignored that it finds so.
func TestCtrlCSparesTheSharedSSH(t *testing.T) {
	host := session(t, Config{})("m1")
	replace(t, "ssh", `kill -INT $$; echo alive`)
	if out, err := host.ssh(t.Context(), true, owning).Output(); string(out) != "alive\n" {
		t.Errorf("%q, %v", out, err)
	}
}
