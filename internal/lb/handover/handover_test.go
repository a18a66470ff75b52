package handover

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

const patience = time.Minute

// A successor of an older version does not remove the variable itself.
func TestSuccessorHearsOfNoOthersWatchdog(t *testing.T) {
	t.Setenv(envWatchdogPID, strconv.Itoa(os.Getpid()))
	var out strings.Builder
	cmd := exec.Command("sh", "-c", `echo "pid is ${WATCHDOG_PID-not there}"`)
	cmd.Stdout = &out
	if _, err := StartSuccessor(t.Context(), cmd, nil, patience); err == nil || out.String() != "pid is not there\n" {
		t.Errorf("%v, %q", err, out.String())
	}
}

func TestSuccessorThatDoesNotServe(t *testing.T) {
	for name, tc := range map[string]struct {
		args    []string
		timeout time.Duration
		want    string
	}{
		"ends":         {[]string{"true"}, patience, "ended before it served"},
		"fails":        {[]string{"false"}, patience, "ended before it served (exit status 1)"},
		"hangs":        {[]string{"cat"}, 50 * time.Millisecond, "did not serve within"},
		"is not ready": {[]string{"sh", "-c", "echo $$ >&3; exec cat"}, 500 * time.Millisecond, "did not serve within"},
		"not to run":   {[]string{"/nonexistent/program"}, patience, "no such file"},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.Command(tc.args[0])
			r, w, _ := os.Pipe() // cat reads until it is closed
			cmd.Stdin = r
			defer w.Close()
			defer r.Close()
			if _, err := StartSuccessor(t.Context(), cmd, nil, tc.timeout); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
}

func TestInheritedRefusesNonsense(t *testing.T) {
	for _, n := range []string{"x", "-1", "0", "1000"} {
		t.Setenv(envInherit, n)
		t.Setenv(envReady, "4")
		if _, _, err := Inherited(); err == nil {
			t.Errorf("%s sockets: no error", n)
		}
	}
	t.Setenv(envInherit, "")
	if f, ready, err := Inherited(); f != nil || ready != nil || err != nil {
		t.Error("something inherited from nobody")
	}
}

func TestCheckProgram(t *testing.T) {
	dir := t.TempDir()
	plain := filepath.Join(dir, "plain")
	must.Do(t, os.WriteFile(plain, nil, 0o600))
	for path, want := range map[string]string{
		filepath.Join(dir, "none"): "no such file", plain: "permission denied", dir: "is a directory",
	} {
		if err := CheckProgram(path); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
	if err := CheckProgram(os.Args[0]); err != nil {
		t.Error(err)
	}
}
