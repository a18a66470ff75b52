//go:build lab

package lease

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/singleton"
	"github.com/hactl/hactl/test/leasetest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// A program whose disk hangs cannot be killed. So its lock is not released when podmaster stops. The
// program dies as soon as the disk works again.
func TestAProgramOnAHungDiskIsNotReleased(t *testing.T) {
	dir := t.TempDir()
	shell := func(script string) {
		t.Helper()
		cmd := exec.Command("sh", "-ec", script)
		cmd.Env = append(os.Environ(), "dir="+dir)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	shell(`go build -o "$dir/podmaster" ../../../cmd/podmaster`)
	shell(`truncate --size 32M "$dir/disk"; mkfs.ext4 -q "$dir/disk"; mkdir "$dir/mnt"; mount -o loop "$dir/disk" "$dir/mnt"`)
	defer shell(`umount "$dir/mnt"`)

	started := make(chan int, 1)
	child, err := singleton.NewChild(singleton.ChildConfig{
		Command:    []string{"sh", "-c", "while :; do echo x >>" + filepath.Join(dir, "mnt/file") + "; sleep 0.01; done"},
		Supervisor: []string{filepath.Join(dir, "podmaster"), singleton.SupervisorArg},
		StopGrace:  100 * time.Millisecond, Events: singleton.Events{Started: func(pid int) { started <- pid }},
	})
	must.Do(t, err)
	lock := &leasetest.Memory{}
	e := must.Get(lease.New(lease.Config{Lock: lock, Holder: "m1"}))(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- e.Run(ctx, child.Lead) }()
	stat := filepath.Join("/proc", fmt.Sprint(<-started), "stat")

	shell(`fsfreeze --freeze "$dir/mnt"`)
	defer func() {
		shell(`fsfreeze --unfreeze "$dir/mnt"`)
		testwait.For(t, "the program to die", time.Minute, func() error {
			if text, err := os.ReadFile(stat); err == nil && !strings.Contains(string(text), ") Z ") {
				return errors.New(string(text))
			}
			return nil
		})
	}()
	testwait.For(t, "the program to hang", time.Minute, func() error {
		if text, err := os.ReadFile(stat); err != nil || !strings.Contains(string(text), ") D ") {
			return fmt.Errorf("%s, %w", text, err)
		}
		return nil
	})
	stop()
	t.Logf("podmaster: %v", <-ended)
	if r, err := lock.Read(t.Context()); err != nil || r.Ended {
		t.Errorf("the lock was released: %+v, %v", r, err)
	}
	if text, err := os.ReadFile(stat); err != nil || !strings.Contains(string(text), ") D ") {
		t.Errorf("it does not hang any more, so this test shows nothing: %s, %v", text, err)
	}
}
