package main

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/hactl/hactl/bench/internal/page"
)

// The pages that -write changes, and the lines around their tables.
const (
	sizingPage = "docs/benchmarks.md"
	limitsPage = "bench/large/README.md"

	tableBegins = "<!-- make bench-large -->\n"
	tableEnds   = page.TableEnds
)

// report prints the tables, and with -write puts them into their pages.
func report(o options, r *results) error {
	if len(r.samples) == 0 {
		return nil
	}
	sizing := fmt.Sprintf("Measured on %s, with %s standbys and three masters on %d cores.\n\n%s",
		r.samples[len(r.samples)-1].Time.Format("2 January 2006"), r.standby, runtime.NumCPU(), sizingTable(r, o.sizes))
	verdicts := goalsTable(r, o.sizes) + "\n" + limitsTable(r, o.sizes)
	fmt.Printf("%s\n%s", sizing, verdicts)
	if !o.write {
		return nil
	}
	return errors.Join(replaceTable(sizingPage, sizing), replaceTable(limitsPage, verdicts))
}

// inWords says what was timed, where the name in the record does not.
var inWords = map[string]string{
	schedulerKilled:   "the scheduler is killed, until a new pod has a node (s)",
	schedulerPowerCut: "the scheduler's master stops answering, until a new pod has a node (s)",
	controllersKilled: "the controller manager is killed, until a new ReplicaSet is acted on (s)",
	allPowerCut:       "all masters start after a kill, until all is healthy (s)",
}

func sizingTable(r *results, sizes []size) string {
	rows := []string{database}
	for _, kind := range sized {
		rows = append(rows, memoryOf(kind))
	}
	rows = append(rows, schedulerKilled, schedulerPowerCut, controllersKilled, allPowerCut, backupSave, testRestore, restore, defrag, apiStart, masterUpgrade, rotation)
	var w strings.Builder
	w.WriteString("| |")
	for _, s := range sizes {
		fmt.Fprintf(&w, " %d nodes, %d pods |", s.nodes, s.pods)
	}
	fmt.Fprintf(&w, " %d nodes, %d pods, extrapolated |\n|---|%s\n", largest.nodes, largest.pods, strings.Repeat("--:|", len(sizes)+1))
	for _, name := range rows {
		if !slices.ContainsFunc(sizes, func(s size) bool { _, measured := r.median(s, name); return measured }) {
			continue
		}
		fmt.Fprintf(&w, "| %s |", cmp.Or(inWords[name], name))
		for _, s := range sizes {
			fmt.Fprintf(&w, " %s |", cell(r.median(s, name)))
		}
		value, ok := r.extrapolate(sizes, name)
		fmt.Fprintf(&w, " %s |\n", cell(value, ok && name != schedulerKilled && name != schedulerPowerCut)) // theirs is mostly noise
	}
	return w.String()
}

// goalsTable compares the scheduler's failover at the two smallest sizes with its goals.
func goalsTable(r *results, sizes []size) string {
	sizes = sizes[:min(len(sizes), 2)]
	var w strings.Builder
	w.WriteString("| | pods | repeats | median | worst | goal | met |\n|---|--:|--:|--:|--:|--:|---|\n")
	for _, g := range []struct {
		name string
		goal float64 // 0: none
	}{{schedulerCalm, 0}, {schedulerKilled, 1}, {schedulerPowerCut, 2}} {
		for i, s := range sizes {
			all := r.values(s, g.name)
			if len(all) == 0 {
				continue
			}
			median, _ := r.median(s, g.name)
			goal := g.goal
			if smaller, ok := r.median(sizes[0], g.name); i > 0 && ok {
				goal = min(goal, 2*smaller)
			}
			fmt.Fprintf(&w, "| %s | %d | %d | %.2f | %.2f | %s | %s |\n", g.name, s.pods, len(all), median, all[len(all)-1], cell(goal, goal > 0), verdict(median <= goal, goal > 0))
		}
	}
	return w.String()
}

func limitsTable(r *results, sizes []size) string {
	var w strings.Builder
	w.WriteString("| default time limit | seconds | compared with | extrapolated | holds |\n|---|--:|---|--:|---|\n")
	for _, l := range limits {
		value, ok := r.extrapolate(sizes, l.measured)
		fmt.Fprintf(&w, "| %s | %.0f | %s | %s | %s |\n", l.what, l.time.Seconds(), l.measured, cell(value, ok), verdict(value <= l.time.Seconds(), ok))
	}
	return w.String()
}

func verdict(yes, known bool) string {
	switch {
	case !known:
		return "–"
	case yes:
		return "yes"
	}
	return "**no**"
}

func cell(value float64, ok bool) string {
	switch {
	case !ok:
		return "–"
	case value < 10:
		return fmt.Sprintf("%.2f", value)
	}
	return fmt.Sprintf("%.0f", value)
}

func replaceTable(file, table string) error { return page.ReplaceTable(file, tableBegins, table) }
