//go:build faults

package node

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// interrupt runs the job in a process whose restic is slow. Once a script succeeds, it cancels the job, or kills it with its restic.
func (s *site) interrupt(kill bool, underWay string) {
	s.t.Helper()
	dir := s.t.TempDir()
	slow := fmt.Sprintf("#!/bin/sh\nexec %s --limit-upload 8 --limit-download 8 \"$@\"\n", must.Get(exec.LookPath("restic"))(s.t))
	must.Do(s.t, os.WriteFile(dir+"/restic", []byte(slow), 0o755))
	cmd := exec.CommandContext(s.t.Context(), os.Args[0], "-test.run=^TestAnInterruptedJobIsResumed$")
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "TMPDIR="+dir, "VOLUME_JOB="+string(must.Get(json.Marshal(s.job))(s.t)))
	cmd.Stdout, cmd.SysProcAttr = s.t.Output(), &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	must.Do(s.t, cmd.Start())
	testwait.For(s.t, "the job to be under way", 5*time.Minute, func() error { return exec.CommandContext(s.t.Context(), "sh", "-c", underWay).Run() })
	if kill {
		must.Do(s.t, cmd.Cancel())
		_ = cmd.Wait()
		return
	}
	must.Do(s.t, cmd.Process.Signal(syscall.SIGTERM))
	must.Do(s.t, cmd.Wait())
}

func TestAnInterruptedJobIsResumed(t *testing.T) {
	if text := os.Getenv("VOLUME_JOB"); text != "" {
		s := newSite(t, t.TempDir())
		must.Do(s.t, json.Unmarshal([]byte(text), &s.job))
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		defer stop()
		if err := s.run(ctx); err == nil || ctx.Err() == nil || !s.state.Copied.IsZero() {
			t.Errorf("the cancelled job: %v, %+v", err, s.state)
		}
		return
	}
	for name, kill := range map[string]bool{"cancelled": false, "killed": true} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, t.TempDir())
			must.Do(s.t, s.saveAfter("echo old >x"))
			sums := s.sh(s.Path, "echo new >x; head -c 8000000 /dev/urandom >large; sha256sum *")
			s.interrupt(kill, "find "+s.URL+" -path '*/data/*' -type f -size +16k | grep -q .")
			s.restores("old")
			must.Do(s.t, s.run(t.Context()))
			must.Do(s.t, s.maintain(t.Context()))

			s.Path, s.Restore = t.TempDir()+"/volume", "1"
			s.interrupt(kill, "test -d "+workDir(s.Entry)+"/restore/data")
			if ondisk.Exists(s.Path) {
				t.Error("a pod could mount half of the volume")
			}
			must.Do(s.t, s.run(t.Context()))
			if got := s.sh(s.Path, "sha256sum *"); got != sums {
				t.Errorf("the restored volume has\n%s\nwant\n%s", got, sums)
			}
		})
	}
}
