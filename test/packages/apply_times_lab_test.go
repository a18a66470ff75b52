//go:build lab

package packages

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/hactl/hactl/test/hosts"
)

// TestApplyTimes prints how long it takes from bare hosts to a pod that answers, and how busy the processors are.
// All hosts share those, and a slow processor carries three workers and its part of the masters.
func TestApplyTimes(t *testing.T) {
	const apply = applyAll + "--parallel 5 " // a starved worker fails its check, and is joined again
	dist := allPackages(t)
	for _, n := range []int{2, min(20, 3*runtime.NumCPU())} {
		t.Run(fmt.Sprint(n, " workers"), func(t *testing.T) {
			var workers []string
			for i := range n {
				workers = append(workers, fmt.Sprint("w", i+1))
			}
			j, s := setOutWith(t, dist, hosts.Config{Names: workers[1:]})
			j.registry(s)
			j.trustedDesk(s)
			s.must("desk", atDesk(s.listWorkers(workers...)+"sed -i /^mastersAsNodes:/d cluster.yaml"))
			s.measure("to a pod that answers", func() {
				s.must("desk", atDesk("set -o pipefail; "+apply+`2>&1 | while read -r line; do echo "$SECONDS $line"; done`))
				s.deploy("m1", "first")
				s.says("m1", kubectl+"get --raw /api/v1/namespaces/default/services/first:80/proxy/", "this is first")
			})
			s.healthy("m1")
			s.measure("an unchanged run", func() {
				if out := s.must("desk", atDesk(apply)); !strings.Contains(out, "nothing to do") {
					t.Errorf("an unchanged run did something:\n%s", out)
				}
			})
		})
	}
}

func (s site) measure(what string, do func()) {
	busy := func() float64 {
		proc, err := procfs.NewDefaultFS()
		s.ok(err)
		stat, err := proc.Stat()
		s.ok(err)
		cpu := stat.CPUTotal
		return cpu.User + cpu.Nice + cpu.System + cpu.IRQ + cpu.SoftIRQ
	}
	began, before := time.Now(), busy()
	do()
	s.t.Logf("measure: %s: %.1fs, and %.0fs of CPU time", what, time.Since(began).Seconds(), busy()-before)
}
