package main

import (
	"encoding/xml"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// some returns n samples in which the person's pause rises from first by step.
func some(stack, failure string, n int, first figure, step float64) (all samples) {
	for i := range n {
		pause := figure{first.Value + step*float64(i), first.Open}
		all = append(all, sample{Stack: stack, Failure: failure, Commit: "abc", setting: usual(), Clients: map[string]noticed{person: {Pause: pause}}})
	}
	return all
}

func TestVerdicts(t *testing.T) {
	for _, c := range []struct {
		name         string
		n            int
		ours, theirs figure
		step         float64
		want         verdict
	}{
		{"faster", 20, figure{0.5, false}, figure{3, false}, 0.01, win},
		{"slower", 20, figure{0.5, false}, figure{0.35, false}, 0.001, loss},
		{"always faster, by less than can be seen", 20, figure{0.5, false}, figure{0.55, false}, 0.001, tie},
		{"a better median within a wide spread", 20, figure{0.5, false}, figure{0.8, false}, 0.2, tie},
		{"too few repeats", 2, figure{0.5, false}, figure{3, false}, 0.01, tie},
		{"theirs had not ended", 20, figure{0.5, false}, figure{8, true}, 0.01, win},
		{"ours had not ended", 20, figure{2, true}, figure{3, false}, 0.01, tie},
		{"neither had, in the same time", 20, figure{2, true}, figure{3, true}, 0.01, win},
	} {
		if got := metricsOf(person)[0].compare(some(ours, powerCut, c.n, c.ours, c.step), some(tuned, powerCut, c.n, c.theirs, c.step)); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestMedianIsOpenIfABetterFigureIs(t *testing.T) {
	if got := median([]figure{{1, true}, {2, false}, {3, false}}); got != (figure{2, true}) {
		t.Errorf("got %v", got)
	}
	if got := median([]figure{{1, false}, {2, false}, {3, true}}); got != (figure{2, false}) {
		t.Errorf("got %v", got)
	}
}

func TestTablesShowTiesAndLossesBesideWins(t *testing.T) {
	all := slices.Concat(
		some(ours, control, 20, figure{0.06, false}, 0), some(guide, control, 20, figure{0.3, false}, 0),
		some(ours, powerCut, 20, figure{0.6, false}, 0.01), some(guide, powerCut, 20, figure{8, true}, 0), some(tuned, powerCut, 20, figure{0.3, false}, 0),
		samples{{Stack: guide, Failure: schedulerDies, NewPod: figure{Value: 17}}, {Stack: tuned, Failure: powerCut, Mishap: "no recovery: m1 is off"}},
	)
	for table, wants := range map[string][]string{
		summary(all): {
			"| the pause at the virtual IP (0.60 s) | **0.70 s** | ≥8.00 s | 0.30 s |\n",
			"1 wins, 11 ties and 0 losses against stock, and 0, 11 and 1 against tuned", "tuned, master without power (no recovery).",
		},
		summary(append(some(ours, plannedMove, 5, figure{Value: 2}, 0), some(guide, plannedMove, 5, figure{Value: 1}, 0)...)): {
			"| pause at the virtual IP | **2.00 s** | 1.00 s |", // a loss without a goal
		},
		record(all): {
			"Recorded at `abc`", "| at the virtual IP | pause | 0.06 s | 0.30 s | not measured |  |",
			"| at the virtual IP | pause | 0.70 s | at least 8.00 s | 0.30 s | better than stock; **worse than tuned** | 0.79 s, at least 8.00 s, 0.30 s |\n",
		},
		medianTable(all): {
			"|  |  | failed requests | 0 | 0 | 0 | not clearly different from either |",
			"| master without power (20, 20, 20) |", " (0, 1, 0) |", "| not measured, 17 s, not measured |\n",
		},
	} {
		for _, want := range wants {
			if !strings.Contains(table, want) {
				t.Errorf("%q is not in\n%s", want, table)
			}
		}
	}
}

func TestARunGoesOnWhereItWas(t *testing.T) {
	file := filepath.Join(t.TempDir(), "results")
	other := sample{Stack: tuned, Failure: powerCut, setting: setting{Rate: 100}}
	must.Do(t, slices.Concat(some(tuned, control, 2, figure{}, 0), some(tuned, powerCut, 1, figure{}, 0), some(ours, powerCut, 3, figure{}, 0), samples{other}).keep(file))
	had := must.Get(readSamples(file, usual()))(t)
	two := []failure{{name: control}, {name: powerCut}}
	if got, want := had.lacking(tuned, two, 3), []failure{two[1], two[0], two[1]}; !slices.Equal(got, want) {
		t.Errorf("still to do: %v, want %v", got, want)
	}
	if got := had.lacking(ours, []failure{{name: powerCut, skips: 2}}, 20); len(got) != 7-3 {
		t.Errorf("a failure of every third round is still to do %d times", len(got))
	}
	must.Do(t, forget(file, []string{tuned}))
	if left, err := readAll(file); err != nil || len(left) != 3 || len(left.of(ours, powerCut)) != 3 {
		t.Errorf("without tuned's, these are left: %v, %v", left, err)
	}
}

func TestGoals(t *testing.T) {
	failing := func(stack string, counts ...float64) (all samples) {
		for _, n := range counts {
			all = append(all, sample{Stack: stack, Failure: mastersStarved, Clients: map[string]noticed{onNode: {Failed: figure{Value: n}}, inPod: {Failed: figure{Value: 1}}}})
		}
		return all
	}
	table := goalTable(slices.Concat(
		some(ours, powerCut, 4, figure{0.35, false}, 0.1), some(ours, powerCut, 1, figure{0.5, true}, 0),
		failing(ours, 0, 5, 9), failing(guide, 2, 3, 50), failing(tuned, 90),
	))
	for _, want := range []string{
		"| the pause at the virtual IP | at most 0.60 s | at least 0.50 s | not measured | not measured |  | 3 of 5 repeats |",
		"| all failed requests | no more than the others | 6 | 4 | 91 | not clearly different from either | **1 of 3 repeats: missed** |",
	} {
		if !strings.Contains(table, want) {
			t.Errorf("%q is not in\n%s", want, table)
		}
	}
}

// runOf returns the samples of so many rounds, in which hactl is always the fastest.
func runOf(repeats int) (all samples) {
	for i, stack := range stacks() {
		for _, f := range (samples{}).lacking(stack, usualFailures(), repeats) {
			all = append(all, some(stack, f.name, 1, figure{Value: float64(i + 1)}, 0)...)
		}
	}
	return all
}

func TestAShortRunHasVerdicts(t *testing.T) {
	for repeats := fewestRepeats; repeats <= usualRepeats; repeats++ {
		if cell, verdicts := metricsOf(person)[0].cells(runOf(repeats), schedulerDies); verdicts[guide] != win {
			t.Errorf("%d rounds: %s", repeats, cell)
		}
	}
}

func TestOnlyACleanRunIsWritten(t *testing.T) {
	whole := runOf(usualRepeats)
	failing := sample{Stack: tuned, Failure: control, setting: usual(), Clients: map[string]noticed{inPod: {Failed: figure{Value: 1}}}}
	for name, c := range map[string]struct {
		all            samples
		repeats        int
		fails, written bool
	}{
		"clean":             {whole, usualRepeats, false, true},
		"one is lacking":    {whole[1:], usualRepeats, false, false},
		"the control fails": {append(samples{failing}, whole...), usualRepeats, true, false},
		"short":             {runOf(5), 5, false, true},
		"only the tables":   {runOf(5), 0, false, true},
		"too short":         {runOf(3), 3, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			var errs []error
			for _, page := range []string{"docs/benchmarks.md", recordPage, recorded} {
				errs = append(errs, os.MkdirAll(filepath.Dir(page), 0o755), os.WriteFile(page, []byte(tableBegins+"old\n"+tableEnds+restBegins+tableEnds), 0o644))
			}
			must.Do(t, errors.Join(append(errs, c.all.keep("results"))...))
			if err := report(io.Discard, options{setting: usual(), repeats: c.repeats, results: "results", write: true}); (err != nil) != c.fails {
				t.Errorf("the error is %v", err)
			}
			page, err := os.ReadFile("docs/benchmarks.md")
			_, gone := os.Stat("results")
			if err != nil || strings.Contains(string(page), powerCut) != c.written || (gone != nil) != c.written {
				t.Errorf("results: %v; page: %v\n%s", gone, err, page)
			}
		})
	}
}

func TestPictureIsXML(t *testing.T) {
	svg := string(picture(some(tuned, powerCut, 3, figure{1, true}, 1)))
	if n := strings.Count(svg, "<circle"); n != 3 {
		t.Errorf("%d dots, want 3", n)
	}
	for d := xml.NewDecoder(strings.NewReader(svg)); ; {
		if _, err := d.Token(); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			t.Fatalf("%v in\n%s", err, svg)
		}
	}
}
