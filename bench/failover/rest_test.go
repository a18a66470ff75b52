package main

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/hosts"
)

func TestRestIsTheMeanOfMastersAndWindows(t *testing.T) {
	var all samples
	before := map[string]hosts.Usage{hosts.WholeHost: {CPU: time.Second, Memory: 1 << 30, Written: 1e6, Sent: 1e5}}
	for _, cpu := range []time.Duration{2 * time.Second, 2 * time.Second, 5 * time.Second} {
		after := map[string]hosts.Usage{hosts.WholeHost: {CPU: cpu, Memory: 1 << 29, Written: 2e6, Sent: 2e5}, "new.service": {CPU: time.Second}}
		master := costs{}
		master.add(before, after, 10*time.Second, 0.5)
		master.add(before, after, 10*time.Second, 0.5)
		all = append(all, sample{Stack: ours, Failure: atRest, Rest: map[string]costs{"master": master}})
	}
	const want = "| master, hactl | 20.0 | 512 | 8.64 | 0.86 |\n| – `new.service` | 10.0 | 0 | 0.00 |  |\n"
	if got := restTable(all, true); !strings.Contains(got, want) {
		t.Errorf("%q is not in\n%s", want, got)
	}
}

func TestOnlyMatchesWholeWords(t *testing.T) {
	for pattern, want := range map[string]string{"rest": atRest, "primary": nodeLost, "timers": primaryLostDefaults, "pressure": nodesPressed} {
		if got, err := matching(pattern); err != nil || len(got) != 1 || got[0].name != want {
			t.Errorf("%s: %v, %v", pattern, got, err)
		}
	}
}

func TestRestComesFirstAndPressureLast(t *testing.T) {
	todo := samples{}.lacking(guide, appFailures(), 5)
	if len(todo) != 1+5+1 || todo[0].name != atRest || todo[6].name != nodesPressed {
		t.Errorf("to do: %v", todo)
	}
}
