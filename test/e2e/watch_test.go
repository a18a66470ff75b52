//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// processes lists the processes whose program has the given name and whose command line contains
// dir, but none of the arguments in without.
func processes(dir, program string, without ...string) []int {
	var pids []int
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		cmdline, err := os.ReadFile(filepath.Join("/proc", e.Name(), "cmdline"))
		if err != nil {
			continue
		}
		args := strings.Split(string(cmdline), "\x00")
		other := slices.ContainsFunc(without, func(arg string) bool { return slices.Contains(args, arg) })
		if filepath.Base(args[0]) == program && strings.Contains(string(cmdline), dir) && !other {
			pids = append(pids, pid)
		}
	}
	return pids
}

// singletonWatch repeatedly counts the processes of the singletons.
type singletonWatch struct {
	mu      sync.Mutex
	samples int
	faults  []string
}

var singletons = []string{"kube-scheduler", "kube-controller-manager"}

// run counts until ctx ends. More than one process of a singleton is always a fault,
// unless the others are suspended. None is a fault unless something was just broken, which the test
// checks itself.
func (w *singletonWatch) run(ctx context.Context, dir string) {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		for _, name := range singletons {
			if pids := slices.DeleteFunc(processes(dir, name), suspended); len(pids) > 1 {
				w.fault(fmt.Sprintf("%s: %d processes of %s at once: %v", time.Now().Format("15:04:05.000"), len(pids), name, pids))
			}
		}
		w.mu.Lock()
		w.samples++
		w.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// suspended reports whether the process executes nothing: podmaster has stopped it because etcd
// did not answer in time (design/decisions/0023), or it has ended meanwhile.
func suspended(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return true
	}
	_, rest, _ := strings.Cut(string(stat), ") ") // the name of none of these programs contains it
	return strings.HasPrefix(rest, "T") || strings.HasPrefix(rest, "Z")
}

func (w *singletonWatch) fault(s string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.faults = append(w.faults, s)
}
