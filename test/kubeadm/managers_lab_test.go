//go:build lab

package kubeadm

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
)

// watchManagers finds a fault if a controller manager that ignores kubeadm's Lease runs beside any other.
func (c *clients) watchManagers(ctx context.Context) {
	for sleep.For(ctx, 500*time.Millisecond) {
		all := c.managers()
		c.mu.Lock()
		c.managed = c.managed || len(all) > 0
		c.mu.Unlock()
		if len(all) < 2 || !slices.Contains(slices.Collect(maps.Values(all)), false) {
			continue
		}
		if maps.Equal(all, c.managers()) { // else one may have ended before the other began
			c.fault(fmt.Sprint("two controller managers are active; which take part in the election: ", all))
		}
	}
}

// managers says for each controller manager in the lab, by its process, whether it takes part in kubeadm's
// election. One that podmaster has suspended does not count.
func (c *clients) managers() map[string]bool {
	found := map[string]bool{}
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range files {
		text, _ := os.ReadFile(file)
		argv, pid := strings.Split(string(text), "\x00"), path.Base(path.Dir(file))
		if path.Base(argv[0]) != "kube-controller-manager" || !connects(argv) {
			continue
		}
		stat, _ := os.ReadFile("/proc/" + pid + "/stat")
		group, _ := os.ReadFile("/proc/" + pid + "/cgroup")
		if !strings.Contains(string(stat), ") T ") && strings.Contains(string(group), c.Name()) {
			found[pid] = !slices.Contains(argv, "--leader-elect=false")
		}
	}
	return found
}

// connects reports whether a command line has a real kubeconfig. Preflight's checks of version and flags have none.
func connects(argv []string) bool {
	return slices.ContainsFunc(argv, func(arg string) bool { return strings.HasPrefix(arg, "--kubeconfig=/etc/") })
}
