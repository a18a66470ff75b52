//go:build lab

package packages

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

// The cluster is the README's, with nodeFailover: evict. Its page answers whichever machine is off.
func TestABreakAndARebootHarmNoWorkload(t *testing.T) {
	j, s := setOut(t)
	s.walk([]step{
		{"the README's file", j.readme},
		{"the hosts' keys", site.trust},
		{"a cluster", j.apply},
		{"each machine is off in turn", j.eachIsOff},
		{"workloads", func(s site) {
			s.must("m1", apply(whole.Workloads("m3")))
			s.says("m1", workPods("", "")+" | grep -c ' m3 .* True'", fmt.Sprint(whole.WorkloadPods))
		}},
		{"a break of 15 s", func(s site) { s.breakFor(15 * time.Second) }},
		{"a break of 60 s", func(s site) { s.breakFor(time.Minute) }},
		{"a reboot", func(s site) {
			back := s.unchanged(workPods("app notin (strict, policy)", "")) // on any cluster, these two end with their machine
			s.ok(s.Host(3).Reboot(s.t.Context()))
			s.says("m3", "wc -l </var/lib/keep/starts", "2")
			back()
			s.on(j.masters[:2], "! ls -d /var/lib/keep /var/lib/nas 2>/dev/null | grep .")
			j.hello(s, j.masters[:2]...)
		}},
	})
}

func workPods(selector, columns string) string {
	return fmt.Sprintf("%s-n work get pods --no-headers -l '%s' '%s%s'", kubectl, selector, whole.WorkloadColumns, columns)
}

// unchanged returns a function that waits until the cluster is healthy, and a script prints the same as now.
func (s site) unchanged(script string) func() {
	before := s.must("m1", script)
	return func() {
		s.healthy("m3")
		testwait.For(s.t, "the same pods", patience, func() error {
			after, err := s.sh("m1", script)
			if strings.TrimSpace(after) != before {
				return errors.Join(err, errors.New(after))
			}
			return nil
		})
	}
}

// breakFor cuts m3 off. On a slow machine the break goes on until the masters have acted, or it would show nothing.
func (s site) breakFor(d time.Duration) {
	ctx, back := s.t.Context(), s.unchanged(workPods("", whole.Restarts))
	s.ok(s.Isolate(ctx, "m3", false))
	began := time.Now()
	sleep.For(ctx, d)
	elsewhere := s.says("m1", workPods("", "")+" | grep -v ' m3 '", "stubborn")
	s.ok(s.Heal(ctx))
	s.t.Logf("measure: the break has lasted %.1fs", time.Since(began).Seconds())
	if strings.Contains(elsewhere, "\n") {
		s.t.Errorf("more than one pod has got a replacement:\n%s", elsewhere)
	}
	back()
	s.t.Log(s.says("m1", "hactl events --unit node/m3", "work/strict"))
	s.must("m1", "! "+kubectl+"get pods -A -l hactl/released --no-headers 2>/dev/null | grep Running")
}
