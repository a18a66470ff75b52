package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/flock"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/units/staticpod"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// An overloaded machine must not excuse it.
func TestAFrozenPodIsNoticed(t *testing.T) {
	pod := staticpod.Pod{Layout: layout.Layout{Root: t.TempDir()}, Podmaster: "/podmaster", Name: "kube-scheduler", Image: "pause", Command: []string{"/bin/sleep"}}
	// The shell ends, so the program is no descendant of this process.
	text := must.Get(exec.Command("sh", "-c", "setsid sleep 600 >/dev/null 2>&1 & printf %s $!").Output())(t)
	pid := must.Get(strconv.Atoi(string(text)))(t)
	t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGKILL) })

	dir := filepath.Join(pod.Layout.Run(), "static-pods", pod.Name)
	must.Do(t, errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "pid"), text, 0o600)))
	record := must.Get(os.Open(filepath.Join(dir, "pid")))(t)
	defer record.Close()
	must.Do(t, flock.Lock(record))
	if frozen(pod.Wrapper()) {
		t.Fatal("a program that runs counts as frozen")
	}
	must.Do(t, syscall.Kill(pid, syscall.SIGSTOP))
	testwait.Until(t, "the program to count as frozen", time.Minute, func() bool { return frozen(pod.Wrapper()) })
}
