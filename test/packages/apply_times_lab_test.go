//go:build lab

package packages

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
)

const timedApply = applyAll + "--parallel 5 " // a starved worker fails its check, and is joined again

// TestApplyTimes prints how long it takes from bare hosts to a pod that answers, and how busy the processors are.
// All hosts share those, and a slow processor carries three workers and its part of the masters.
func TestApplyTimes(t *testing.T) {
	dist := allPackages(t)
	for _, n := range []int{2, min(20, 3*runtime.NumCPU())} {
		t.Run(fmt.Sprint(n, " workers"), func(t *testing.T) {
			s, _ := timeApply(t, dist, n)
			s.healthy("m1")
			s.measure("an unchanged run", func() {
				if out := s.must("desk", atDesk(timedApply)); !strings.Contains(out, "nothing to do") {
					t.Errorf("an unchanged run did something:\n%s", out)
				}
			})
		})
	}
}

// TestApplyAgainstRelease prints the time for two workers with 0.3.0 and with this tree, and their ratio. Both get
// the same packages of Kubernetes, and the same images.
func TestApplyAgainstRelease(t *testing.T) {
	release := programs.Releases()[2]
	if !t.Run("build", func(t *testing.T) { releasedPackage(t, release) }) {
		return
	}
	t.Run("compare", func(t *testing.T) {
		dist, oldDist := allPackages(t), t.TempDir()
		output(t, dist, nil, "sh", "-ec", `cp hactl-*.deb "$1"/hactl_*.deb "$2"`, "sh", releasedPackage(t, release), oldDist)
		var before, now time.Duration
		t.Run(release.Version, func(t *testing.T) { _, before = timeApply(t, oldDist, 2) })
		t.Run("this tree", func(t *testing.T) { _, now = timeApply(t, dist, 2) })
		if before > 0 && now > 0 {
			t.Logf("measure: %s: %.1fs; this tree: %.1fs; ratio: %.2f", release.Version, before.Seconds(), now.Seconds(), now.Seconds()/before.Seconds())
		}
	})
}

// releasedPackage returns a directory with a release's package hactl, which it builds unless it is cached.
func releasedPackage(t *testing.T, r programs.Release) string {
	user := must.Get(os.UserCacheDir())(t)
	cache := cmp.Or(os.Getenv("HACTL_CACHE"), filepath.Join(user, "hactl"))
	dir := must.Get(filepath.Abs(filepath.Join(cache, "package-"+r.Commit+"-"+runtime.Version())))(t)
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	tree := t.TempDir()
	output(t, tree, nil, "git", "clone", "--quiet", "--shared", "--no-checkout", clone(t), ".")
	output(t, tree, nil, "git", "checkout", "--quiet", r.Commit)
	must.Do(t, os.RemoveAll(dir+".part"))
	must.Do(t, os.CopyFS(dir+".part", os.DirFS(packages(t, tree, "hactl"))))
	must.Do(t, os.Rename(dir+".part", dir))
	return dir
}

// timeApply creates the default cluster with n workers on new hosts, and returns the time until a pod answers.
func timeApply(t *testing.T, dist string, n int) (site, time.Duration) {
	var workers []string
	for i := range n {
		workers = append(workers, fmt.Sprint("w", i+1))
	}
	j, s := setOutWith(t, dist, hosts.Config{Names: workers[1:]})
	j.registry(s)
	j.trustedDesk(s)
	s.must("desk", atDesk(s.listWorkers(workers...)+"sed -i /^mastersAsNodes:/d cluster.yaml"))
	return s, s.measure("to a pod that answers", func() {
		s.must("desk", atDesk("set -o pipefail; "+timedApply+`2>&1 | while read -r line; do echo "$SECONDS $line"; done`))
		s.deploy("m1", "first")
		s.says("m1", kubectl+"get --raw /api/v1/namespaces/default/services/first:80/proxy/", "this is first")
	})
}

func (s site) measure(what string, do func()) time.Duration {
	busy := func() float64 {
		proc := must.Get(procfs.NewDefaultFS())(s.t)
		stat := must.Get(proc.Stat())(s.t)
		cpu := stat.CPUTotal
		return cpu.User + cpu.Nice + cpu.System + cpu.IRQ + cpu.SoftIRQ
	}
	began, before := time.Now(), busy()
	do()
	took := time.Since(began)
	s.t.Logf("measure: %s: %.1fs, and %.0fs of CPU time", what, took.Seconds(), busy()-before)
	return took
}
