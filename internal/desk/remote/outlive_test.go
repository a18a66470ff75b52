package remote

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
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
		"Ctrl-C":                  {context.Canceled, ":", "interrupted\n"},
	} {
		dir := t.TempDir()
		must.Do(t, os.Mkdir(filepath.Join(dir, "scratch"), 0o700))
		ctx, cancel := context.WithCancelCause(t.Context())
		output, w := io.Pipe()
		go func() {
			_, _ = output.Read(make([]byte, 16))
			cancel(c.cause)
		}()
		err := host.Run(ctx, Command{Args: []string{"sh", "-c", script, "sh", dir}, Outlives: filepath.Join(dir, "scratch"), Stdout: w})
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
