package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestTheTableHidesNoFailure(t *testing.T) {
	dir := t.TempDir()
	good, flaky, bad, open := spec{Name: "[sig-node] good"}, spec{Name: "[sig-node] flaky"}, spec{Name: "[sig-node] bad"}, spec{Name: "[sig-node] open"}
	add := func(s spec, failure string) {
		rec := must.Get(openRecord(dir))(t) // as after an interruption
		must.Do(t, rec.add(calm, s, verdict{Hactl: "abc", Failure: failure}, "output"))
	}
	add(good, "")
	add(flaky, "failed: a | b\nc")
	add(flaky, "")
	add(bad, "")
	add(bad, "failed: why")
	rec := must.Get(openRecord(dir))(t)
	text := table("v1", []spec{good, flaky, bad, open}, rec)
	for _, want := range []string{"all specs | 1 | 1 | 1 | 0 | 1 |", `passed after a failure | [sig-node] flaky | failed: a \| b c`, "| failed | [sig-node] bad | failed: why"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	for s, want := range map[spec]bool{good: true, flaky: true, bad: false, open: false} {
		if complete := len(rec.due([]round{calm, powerCuts}, []spec{s}, false)) == 0; complete != want {
			t.Errorf("%s: complete is %v", s.Name, complete)
		}
	}
}

func TestOneRoundCanPassWithoutTheOther(t *testing.T) {
	specs := []spec{{Name: "[sig-network] DNS"}}
	rec := &record{verdicts: map[string][]verdict{key(calm, specs[0]): {{Hactl: "abc"}}}}
	if due := rec.due([]round{calm}, specs, false); len(due) > 0 {
		t.Errorf("after the calm round: %v", due)
	}
	if due := rec.due([]round{calm, powerCuts}, specs, false); len(due) != 1 || len(due[powerCuts.name]) != 1 {
		t.Errorf("of both rounds: %v", due)
	}
}

func TestASpecThatSkipsItselfHasNotPassed(t *testing.T) {
	outcomes, err := parseReport([]byte(`[{"SpecReports": [
		{"LeafNodeType": "It", "LeafNodeText": "not selected", "State": "skipped"},
		{"LeafNodeType": "It", "ContainerHierarchyTexts": ["a", ""], "LeafNodeText": "b", "State": "skipped", "Failure": {"Message": "too few nodes"}}]}]`))
	if err != nil || len(outcomes) != 1 || outcomes[0].name() != "a b" || outcomes[0].failure() != "skipped: too few nodes" {
		t.Errorf("%+v, %v", outcomes, err)
	}
}

func TestBatchesSelectEachSpecOnce(t *testing.T) {
	for _, n := range []int{0, 1, 9, 100} {
		var specs []spec
		for i := range n {
			specs = append(specs, spec{Name: fmt.Sprintf("[sig-x] (spec) %d", i)})
		}
		all := batches(specs, 4)
		for _, s := range specs {
			selecting := slices.DeleteFunc(slices.Clone(all), func(b []spec) bool {
				return !regexp.MustCompile(strings.TrimPrefix(focus(b), "-ginkgo.focus=")).MatchString("Kubernetes e2e suite " + s.Name)
			})
			if len(selecting) != 1 || len(selecting[0]) > batchSize {
				t.Errorf("%d specs: %s is selected by %v", n, s.Name, selecting)
			}
		}
	}
}
