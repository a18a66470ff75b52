package process

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// family starts a shell script, and waits until it has n descendants.
func family(tb testing.TB, script string, n int) (pid int, below []int) {
	tb.Helper()
	p := must.Get(Start(Config{Path: "sh", Args: []string{"-c", script}}))(tb)
	tb.Cleanup(func() { _ = p.Kill(); p.Wait() })
	testwait.For(tb, "the descendants", 5*time.Minute, func() error {
		all, err := scan()
		if below = sortedPIDs(descendants(all, func(s stat) bool { return s.PPID == p.PID() })); len(below) != n {
			return fmt.Errorf("%d of them", len(below))
		}
		return err
	})
	return p.PID(), below
}

func sortedPIDs(all []stat) (pids []int) {
	for _, s := range all {
		pids = append(pids, s.PID)
	}
	slices.Sort(pids)
	return pids
}

const twoGenerations = "sleep 1000 & (sleep 1000 & wait) & wait"

func TestScanBelowReadsOnlyDescendants(t *testing.T) {
	pid, want := family(t, twoGenerations, 3)
	if all, err := scanBelow(pid); !slices.Equal(sortedPIDs(all), want) {
		t.Errorf("got %v, %v; want %v", sortedPIDs(all), err, want)
	}
}

func TestAWalkThatMissesAChildFails(t *testing.T) {
	pid, want := family(t, twoGenerations, 3)
	for incomplete := range 8 { // two lists for each of four processes
		read := 0
		all, err := walk(pid, func(pid int) (map[string]string, error) {
			lists, err := childLists(pid)
			if read == incomplete {
				lists[fmt.Sprint(pid)] = ""
			}
			read++
			return lists, err
		})
		if err == nil && !slices.Equal(sortedPIDs(all), want) {
			t.Errorf("with list %d incomplete: got %v, want %v or an error", incomplete, sortedPIDs(all), want)
		}
	}
}

func BenchmarkScanAmong2000Processes(b *testing.B) {
	family(b, "for i in $(seq 2000); do sleep 1000 & done; wait", 2000)
	pid, _ := family(b, twoGenerations, 3)
	for name, list := range map[string]func() ([]stat, error){"all": scan, "below": func() ([]stat, error) { return scanBelow(pid) }} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				must.Get(list())(b)
			}
		})
	}
}
