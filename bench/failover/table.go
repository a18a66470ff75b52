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
		r := row{placeOf(kind), metricsOf(kind)}
		if failure == slowDisk {
			r.metrics = append(r.metrics, writingMetrics(kind)...)
		}
		rows = append(rows, r)
	}
	if slices.ContainsFunc(all, func(s sample) bool { return s.Failure == failure && s.NewPod.Value > 0 }) {
		rows = append(rows, row{"new pod", []metric{newPod()}})
	}
	return rows
}

// placeOf says in words where a kind of client is.
func placeOf(kind string) string {
	return map[string]string{onNode: "on a node", inPod: "in a pod", person: "at the virtual IP"}[kind]
}

func tableLine(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func tableHead(names ...string) string {
	return tableLine(names...) + "|" + strings.Repeat("---|", len(names)) + "\n"
}

// comparing returns the names of the columns of metric.cells, between others.
func comparing(before []string, after ...string) []string {
	return slices.Concat(before, []string{ours, guide + ": kubeadm's HA guide", tuned + ": the same with short timers", "hactl is"}, after)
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

// each calls f for every figure that was measured. names has the failure, the client and the figure, of which
// the first two are empty unless they differ from the call before.
func (all samples) each(f func(names []string, failure string, m metric)) {
	for _, name := range all.measured() {
		failure := name
		for _, r := range all.rows(name) {
			for _, m := range r.metrics {
				f([]string{failure, r.name, m.name}, name, m)
				failure, r.name = "", ""
			}
		}
	}
}

// medianTable returns medians with their verdicts, and each stack's worst repeat.
func medianTable(all samples) string {
	t := tableHead(comparing([]string{"failure (repeats in each stack)", "client", "median of"}, "worst repeats")...)
	all.each(func(names []string, failure string, m metric) {
		var repeats, worst []string
		for _, stack := range stacks() {
			text := notMeasured
			if got := m.sorted(all.of(stack, failure)); len(got) > 0 {
				text = m.text(got[len(got)-1])
			}
			repeats, worst = append(repeats, fmt.Sprint(len(all.of(stack, failure)))), append(worst, text)
		}
		if names[0] != "" {
			names[0] += " (" + strings.Join(repeats, ", ") + ")"
		}
		cells, _ := m.cells(all, failure)
		t += tableLine(slices.Concat(names, cells, []string{strings.Join(worst, ", ")})...)
	})
	return t
}

// appTable returns what the application has noticed; nothing if that was not measured.
func appTable(all samples) string {
	var t string
	for _, failure := range appSamples() {
		name := failure
		if !slices.ContainsFunc(stacks(), func(stack string) bool { return len(all.of(stack, name)) > 0 }) {
			continue
		}
		for _, m := range appMetrics(failure) {
			cells, _ := m.cells(all, failure)
			if len(all.of(ours, failure)) < fewestRepeats {
				cells[len(cells)-1] = "not judged: too few repeats"
			}
			t, name = t+tableLine(slices.Concat([]string{name, m.name}, cells, []string{m.ranges(all, failure)})...), ""
		}
	}
	if t == "" {
		return ""
	}
	return tableHead(comparing([]string{"failure", "median of"}, "best and worst repeat")...) + t
}

// ranges returns each stack's best and worst figure.
func (m metric) ranges(all samples, failure string) string {
	var texts []string
	for _, stack := range stacks() {
		if got := m.sorted(all.of(stack, failure)); len(got) > 1 {
			texts = append(texts, fmt.Sprintf("%s: %s to %s", stack, m.text(got[0]), m.text(got[len(got)-1])))
		}
	}
	return strings.Join(texts, "; ")
}

// record returns a page with all tables.
func record(all samples) string {
	t := fmt.Sprintf("# The failover benchmark's figures\n\n[The benchmark](../failover/README.md) writes this page. Recorded at %s on %s; each client read and wrote %d times a second.\n",
		commitsOf(all), all[len(all)-1].Time.Format(time.DateOnly), all[0].Rate) + mishaps(all)
	section := func(title, table string) {
		if table != "" {
			t += "\n## " + title + "\n\n" + strings.TrimSpace(table) + "\n"
		}
	}
	section("At rest", restTable(all, true))
	section("The application and the database", appTable(all))
	if len(all.measured()) > 0 {
		section("The goals", goalTable(all))
		section("The API's clients", medianTable(all))

	}
	return t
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

const notMeasured = "not measured"

// cells returns the three stacks' medians and a cell with the verdicts, and these by the other stack. The control has none.
func (m metric) cells(all samples, failure string) (cells []string, verdicts map[string]verdict) {
	verdicts, own := map[string]verdict{}, all.of(ours, failure)
	for _, stack := range stacks() {
		text := notMeasured
		if some := all.of(stack, failure); len(some) > 0 {
			text = m.text(median(m.sorted(some)))
			if stack != ours && len(own) > 0 && failure != control {
				verdicts[stack] = m.compare(own, some)
			}
		}
		cells = append(cells, text)
	}
	return append(cells, inWords(verdicts)), verdicts
}

// inWords ends a sentence that begins with "hactl is".
func inWords(verdicts map[string]verdict) string {
	forms := map[verdict]string{win: "better than %s", tie: "not clearly different from %s", loss: "**worse than %s**"}
	if len(verdicts) == 2 && verdicts[guide] == verdicts[tuned] {
		return fmt.Sprintf(forms[verdicts[guide]], map[verdict]string{win: "both", tie: "either", loss: "both"}[verdicts[guide]])
	}
	var parts []string
	for _, stack := range stacks() {
		if v, compared := verdicts[stack]; compared {
			parts = append(parts, fmt.Sprintf(forms[v], stack))
		}
	}
	return strings.Join(parts, "; ")
}

// A table in a page is between these lines.
const (
	tableBegins = "<!-- go run ./bench/failover -write -->\n"
	restBegins  = "<!-- go run ./bench/failover -write: rest -->\n"
	tableEnds   = page.TableEnds
)

func replaceTable(file, table string) error { return page.ReplaceTable(file, tableBegins, table) }
