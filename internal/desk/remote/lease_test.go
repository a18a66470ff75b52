package remote

import (
	"io"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// The input stays open, as it does when a connection is lost without a word.
func TestSilenceEndsALeasedCommand(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", tethered(time.Second/10), "sh", "sleep", "3600")
	input := must.Get(cmd.StdinPipe())(t)
	must.Do(t, cmd.Start())
	io.WriteString(input, mark+"\n\n")
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 128+15 {
		t.Errorf("%v, want the exit code of SIGTERM", err)
	}
}

// This timeout never expires, and records the heartbeats. The command ends after the third.
func TestALeaseIsRenewed(t *testing.T) {
	host := session(t, Config{})("m1")
	beats := filepath.Join(t.TempDir(), "beats")
	replace(t, "timeout", `shift; "$@" | tee -a '`+beats+`'`)
	const script = `read -r secret; until [ "$(cat "$1" | wc -l)" -ge 3 ]; do sleep 0.05; done; [ "$secret" = word ]`
	c := Command{Args: []string{"sh", "-c", script, "sh", beats}, Secret: "word", Lease: time.Second / 2}
	if err := host.Run(t.Context(), c); err != nil {
		t.Error(err)
	}
}
