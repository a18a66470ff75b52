package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/bench/internal/page"
)

// row is a line of the tables, for each failure.
type row struct {
	name    string
	metrics []metric
}

// rows returns those of the clients, and the new pod's if there was one.
func (all samples) rows(failure string) (rows []row) {
	for _, kind := range kinds() {
		rows = append(rows, row{kind, metricsOf(kind)})
	}
	if slices.ContainsFunc(all, func(s sample) bool { return s.Failure == failure && s.NewPod.Value > 0 }) {
		rows = append(rows, row{"new pod", []metric{newPod()}})
	}
	return rows
}

// tableLine returns a line of a table with so many columns.
func tableLine(columns int, cells ...string) string {
	return "| " + strings.Join(append(cells, make([]string, columns-len(cells))...), " | ") + " |\n"
}

func tableHead(names ...string) string {
	return tableLine(len(names), names...) + "|" + strings.Repeat("---|", len(names)) + "\n"
}

// measured returns the names of the failures that have samples.
func (all samples) measured() (names []string) {
	for _, f := range failures() {
		if names = append(names, f.name); f.name == packetLoss {
			names = append(names, lateLoss)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return !slices.ContainsFunc(all, func(s sample) bool { return s.Failure == name && s.Mishap == "" })
	})
}

// The figures of a client, as in metricsOf.
var figures = []string{"pause, s", "slowest request, s", "informer, s", "failed requests"}

// medianTable returns every median with its verdicts.
func medianTable(all samples) string {
	head := append([]string{"failure", "client"}, figures...)
	t := "Medians: hactl / stock / tuned. Against the figure before the mark, hactl wins (+), ties (=) or loses (**−**).\n\n" + tableHead(head...)
	for _, name := range all.measured() {
		failure := name
		for _, r := range all.rows(name) {
			cells := []string{failure, r.name}
			for _, m := range r.metrics {
				cell, _ := m.cell(all, name)
				cells = append(cells, cell)
			}
			t += tableLine(len(head), cells...)
			failure = ""
		}
	}
	return t
}

// wholeTable returns the tables for bench/failover/README.md.
func wholeTable(all samples) string {
	head := append([]string{"failure", "client", "stack", "times"}, figures...)
	t := medianTable(all) + "\nMedian / 90th percentile / worst.\n\n" + tableHead(head...)
	for _, name := range all.measured() {
		failure := name
		for _, r := range all.rows(name) {
			client := r.name
			for _, stack := range stacks() {
				some := all.of(stack, name)
				if len(some) == 0 {
					continue
				}
				cells := []string{failure, client, stack, fmt.Sprint(len(some))}
				for _, m := range r.metrics {
					got := m.sorted(some)
					cells = append(cells, m.text(median(got))+" / "+m.text(got[len(got)*9/10])+" / "+m.text(got[len(got)-1]))
				}
				t += tableLine(len(head), cells...)
				failure, client = "", ""
			}
		}
	}
	return t
}

// The marks behind another stack's figure.
var marks = map[verdict]string{win: " +", tie: " =", loss: " **−**"}

// summary returns the section for docs/benchmarks.md: the goals, each client's pause with its verdicts, and
// how many wins, ties and losses there are in all figures.
func summary(all samples) string {
	t := fmt.Sprintf("Recorded at %s on %s; each client read and wrote %d times a second.\nCells are medians: hactl / stock / tuned. Against the figure before the mark, hactl wins (+), ties (=) or "+
		"loses (**−**).\n≥: not over when the measurement ended.\n\n", commitsOf(all), all[len(all)-1].Time.Format(time.DateOnly), all[0].Rate)
	head := slices.Concat(figures[:1], kinds(), []string{"new pod"})
	t += goalTable(all) + "\n" + tableHead(head...)
	tally := map[string]map[verdict]int{guide: {}, tuned: {}}
	for _, name := range all.measured() {
		cells := []string{name}
		for _, r := range all.rows(name) {
			for i, m := range r.metrics {
				cell, verdicts := m.cell(all, name)
				for stack, v := range verdicts {
					tally[stack][v]++
				}
				if i == 0 {
					cells = append(cells, cell)
				}
			}
		}
		t += tableLine(len(head), cells...)
	}
	t += "\n" + tableHead("in all figures, hactl against", "wins", "ties", "losses")
	for _, stack := range []string{guide, tuned} {
		n := tally[stack]
		t += tableLine(4, stack, fmt.Sprint(n[win]), fmt.Sprint(n[tie]), fmt.Sprint(n[loss]))
	}
	return t + mishaps(all)
}

// mishaps returns a paragraph on what went wrong, if anything did. Medians would hide it.
func mishaps(all samples) string {
	var texts []string
	for _, s := range all {
		if what, _, _ := strings.Cut(s.Mishap, ":"); what != "" {
			texts = append(texts, fmt.Sprintf("%s, %s (%s)", s.Stack, s.Failure, what))
		}
	}
	if len(texts) == 0 {
		return ""
	}
	return "\nThese went wrong, and the results' file says how: " + strings.Join(texts, "; ") + ".\n"
}

// cell returns the three stacks' medians, and the verdicts by the other stack. The control has none.
func (m metric) cell(all samples, failure string) (string, map[string]verdict) {
	var texts []string
	verdicts, own := map[string]verdict{}, all.of(ours, failure)
	for _, stack := range stacks() {
		text := "n/a"
		if some := all.of(stack, failure); len(some) > 0 {
			text = m.text(median(m.sorted(some)))
			if stack != ours && len(own) > 0 && failure != control {
				verdicts[stack] = m.compare(own, some)
				text += marks[verdicts[stack]]
			}
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, " / "), verdicts
}

// The table in a page is between these lines.
const (
	tableBegins = "<!-- go run ./bench/failover -write -->\n"
	tableEnds   = page.TableEnds
)

func replaceTable(file, table string) error { return page.ReplaceTable(file, tableBegins, table) }
