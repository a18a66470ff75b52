package main

import (
	"fmt"
	"slices"
	"strings"
)

// summary returns the failures' section for docs/benchmarks.md.
func summary(all samples) string {
	t := tableHead(append([]string{"failure", "median of the repeats (goal)"}, stacks()...)...)
	for _, failure := range append(appSamples(), all.measured()...) {
		name, shown := strings.Replace(failure, lateLoss, packetLoss+", after 5 s", 1), headlines(failure)
		if !slices.ContainsFunc(shown, func(m metric) bool { return m.behind(all, failure) > 0 }) {
			shown = append(shown, all.worstLoss(failure)...)
		}
		for _, m := range shown {
			cells, _ := m.cells(all, failure)
			if cells[0] == notMeasured {
				continue
			}
			if m.behind(all, failure) > 0 {
				cells[0] = "**" + cells[0] + "**"
			}
			t, name = t+strings.ReplaceAll(tableLine(name, m.name, cells[0], cells[1], cells[2]), "at least ", "≥"), ""
		}
	}
	return t + "\nBold marks a clear loss against either stack, and ≥ a measurement that ended first. " + tally(all) + mishaps(all)
}

// headlines returns a failure's figures that README.md quotes, or that have a goal.
func headlines(failure string) (shown []metric) {
	switch failure {
	case primaryLost:
		return appMetrics(failure)
	case nodeLost:
		return appMetrics(failure)[1:4]
	case schedulerDies:
		m := newPod()
		m.name = "a new pod's wait"
		return []metric{m}
	}
	for _, g := range goals() {
		if g.failure != failure {
			continue
		}
		if g.most != asHAProxy {
			g.name += " (" + g.text(figure{Value: g.most}) + ")"
		}
		shown = append(shown, g.metric)
	}
	return shown
}

// worstLoss returns the figure of a failure in which hactl is furthest behind, if it clearly loses in any.
func (all samples) worstLoss(failure string) (worst []metric) {
	var candidates []metric
	if slices.Contains(appSamples(), failure) {
		candidates = appMetrics(failure)
	}
	for _, kind := range kinds() {
		for _, m := range metricsOf(kind) {
			m.name += " " + placeOf(kind)
			candidates = append(candidates, m)
		}
	}
	var most float64
	for _, m := range candidates {
		if by := m.behind(all, failure); by > most {
			worst, most = []metric{m}, by
		}
	}
	return worst
}

// behind returns by how many times m.least hactl clearly loses to another stack, or 0.
func (m metric) behind(all samples, failure string) (by float64) {
	of := func(stack string) float64 { return median(m.sorted(all.of(stack, failure))).Value }
	_, verdicts := m.cells(all, failure)
	for stack, v := range verdicts {
		if v == loss {
			by = max(by, (of(ours)-of(stack))/m.least)
		}
	}
	return by
}

// tally returns a sentence that counts the verdicts. It counts packet loss once.
func tally(all samples) string {
	n := map[string]map[verdict]int{guide: {}, tuned: {}}
	all.each(func(_ []string, failure string, m metric) {
		if failure == lateLoss {
			return
		}
		_, verdicts := m.cells(all, failure)
		for stack, v := range verdicts {
			n[stack][v]++
		}
	})
	return fmt.Sprintf("In [all figures](../%s) of the API's clients, hactl has %d wins, %d ties and %d losses against stock, and %d, %d and %d against tuned.\n",
		recordPage, n[guide][win], n[guide][tie], n[guide][loss], n[tuned][win], n[tuned][tie], n[tuned][loss])
}
