//go:build linux

package clock

import (
	"bufio"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

const child = "HACTL_TEST_CLOCK"

func TestMain(m *testing.M) {
	if os.Getenv(child) == "" {
		os.Exit(m.Run())
	}
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() { // each line is a request for the time
		os.Stdout.WriteString(time.Now().UTC().Format(time.RFC3339) + "\n")
	}
}

// The clock of a running program jumps, and jumps back.
func TestMove(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), child+"=1")
	ask := must.Get(cmd.StdinPipe())(t)
	out := must.Get(cmd.StdoutPipe())(t)
	must.Do(t, cmd.Start())
	answers := bufio.NewScanner(out)
	now := func() time.Time {
		if _, err := ask.Write([]byte("\n")); err != nil || !answers.Scan() {
			t.Fatal(err, answers.Err())
		}
		at := must.Get(time.Parse(time.RFC3339, answers.Text()))(t)
		return at
	}
	now() // it has started
	var clocks Clocks
	for _, ahead := range []time.Duration{370 * 24 * time.Hour, -time.Hour, 0} {
		must.Do(t, clocks.Move(cmd.Process.Pid, ahead))
		before := time.Now().Truncate(time.Second)
		if at := now().Add(-ahead); at.Before(before) || at.After(time.Now()) {
			t.Errorf("%v ahead: it is off by %v", ahead, at.Sub(before))
		}
	}
	ask.Close()
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}
