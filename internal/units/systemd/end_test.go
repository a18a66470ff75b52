package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// When the main process was killed, all other processes in its control group die before the group
// counts as empty, except the one that kills them.
func TestEndOthers(t *testing.T) {
	root := t.TempDir()
	defer func(old []string) { hierarchies = old }(hierarchies)
	hierarchies = []string{root}
	other := exec.Command("sleep", "1000")
	other.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must.Do(t, other.Start())
	died := make(chan error, 1)
	go func() { died <- other.Wait() }()
	procs := filepath.Join(root, "x.service", "cgroup.procs")
	must.Do(t, os.MkdirAll(filepath.Dir(procs), 0o755))
	must.Do(t, os.WriteFile(procs, fmt.Appendf(nil, "%d\n%d\n", os.Getpid(), other.Process.Pid), 0o644))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must.Do(t, EndOthers(ctx, "/x.service"))
	var exit *exec.ExitError
	if err := <-died; !errors.As(err, &exit) || exit.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
		t.Errorf("the other process ended by %v", err)
	}
}
