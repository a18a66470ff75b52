//go:build e2e && upgrade

package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hactl/hactl/test/clock"
	"github.com/hactl/hactl/test/testwait"
)

const day = 24 * time.Hour

// leaves are the master's certificates that expire within a year.
var leaves = []string{
	"apiserver", "apiserver-kubelet-client", "apiserver-etcd-client", "front-proxy-client", "scheduler", "controller-manager",
	"etcd/server", "etcd/peer", "etcd/healthcheck-client", "hactl/podmaster", "hactl/agent", "hactl/admin",
}

// TestAYear moves the clocks of a cluster forward by more than a year, in steps. Without any other
// action, certificates are renewed before they expire, and the cluster serves.
func TestAYear(t *testing.T) {
	c := newCluster(t, "127.0.38.0")
	c.up(t)
	c.waitHealthy(t)
	began, ahead := time.Now(), c.later(t)
	first := map[string]time.Time{}
	for _, leaf := range leaves {
		first[leaf] = c.certificate(t, "m1", leaf).NotAfter
	}
	for i, days := range []int{200, 285, 320, 370, 640} {
		ahead.Store(int64(days) * int64(day))
		now := began.Add(time.Duration(days) * day)
		for _, m := range c.masters(t) {
			for _, leaf := range leaves {
				testwait.For(t, fmt.Sprintf("a certificate %s of %s that is good for long after %d days", leaf, m, days), 3*time.Minute, func() error {
					if end := c.certificate(t, m, leaf).NotAfter; end.Before(now.Add(50 * day)) {
						return fmt.Errorf("it ends on %s", end.Format(time.DateOnly))
					}
					return nil
				})
			}
		}
		c.waitHealthy(t)
		// admin.conf is renewed, too, but users have copies of it.
		const conf = "m2/etc/kubernetes/admin.conf"
		testwait.For(t, fmt.Sprintf("a write after %d days", days), 2*time.Minute, func() error {
			_, err := c.ask(t, conf, "", "create", "configmap", fmt.Sprintf("step%d-%d", i, time.Now().UnixNano()))
			return err
		})
	}
	for _, leaf := range leaves {
		if end := c.certificate(t, "m1", leaf).NotAfter; end.Before(first[leaf].Add(370 * day)) {
			t.Errorf("%s ends on %s, the first one on %s", leaf, end.Format(time.DateOnly), first[leaf].Format(time.DateOnly))
		}
	}
	// Programs that start now find valid certificates.
	for _, process := range []string{"hactl-etcd", "kube-apiserver", "hactl-agent"} {
		c.must(t, "dev", "kill", "m3", process)
		c.waitHealthy(t)
	}
}

// sure is how often a process must look foreign before it is ignored, because every process looks
// foreign before its exec.
const sure = 20

// later keeps the clocks of all the cluster's processes, including commands that tests run, ahead
// by the stored number of seconds.
func (c *cluster) later(t *testing.T) *atomic.Int64 {
	t.Helper()
	var ahead atomic.Int64
	var clocks clock.Clocks
	others := map[int]int{} // foreign processes, and how often they were seen
	move := func() error {
		entries, err := os.ReadDir("/proc")
		if err != nil {
			return err
		}
		there := map[int]int{}
		for _, e := range entries {
			pid, err := strconv.Atoi(e.Name())
			if err != nil || pid == os.Getpid() {
				continue
			}
			if others[pid] > sure || !c.owns(pid) {
				there[pid] = others[pid] + 1
				continue
			}
			if err := clocks.Move(pid, time.Duration(ahead.Load())); err != nil && !errors.Is(err, os.ErrNotExist) && c.owns(pid) {
				return fmt.Errorf("the clock of process %d: %w", pid, err)
			}
		}
		others = there
		return nil
	}
	ctx, stop := context.WithCancel(context.Background())
	var moving sync.WaitGroup
	moving.Go(func() {
		tick := time.NewTicker(5 * time.Millisecond) // programs need more time before they read the clock
		defer tick.Stop()
		for {
			if err := move(); err != nil {
				t.Error(err)
			}
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
		}
	})
	t.Cleanup(func() { stop(); moving.Wait() })
	return &ahead
}

// owns reports whether a process has this cluster's folder in its arguments or environment.
func (c *cluster) owns(pid int) bool {
	for _, file := range []string{"cmdline", "environ"} {
		text, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), file))
		if err == nil && bytes.Contains(text, []byte(c.Dir)) {
			return true
		}
	}
	return false
}
