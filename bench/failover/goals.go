package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// goal is a figure that hactl is meant to stay within.
type goal struct {
	failure string
	metric
	most float64
}

// asHAProxy is the limit of a goal that is the better median of the other two stacks.
const asHAProxy = -1

func goals() []goal {
	nodeWaits := metric{"longest wait on a node", func(s sample) figure { return s.Clients[onNode].longest() }, duration, resolution}
	watchAtAddress := metric{"longest silence of a watch at the virtual IP", func(s sample) figure { return s.Clients[person].Informer }, duration, resolution}
	slowestAtAddress := metric{"slowest request at the virtual IP", func(s sample) figure { return s.Clients[person].Slowest }, duration, resolution}
	return []goal{
		{powerCut, metric{"a pod's failed new connections", func(s sample) figure { return s.Clients[inPod].FailedReads }, number, 1}, 0},
		{powerCut, metric{"longest silence of a pod's watch", func(s sample) figure { return s.Clients[inPod].Informer }, duration, resolution}, 1},
		{powerCut, metric{"until another master has the virtual IP", func(s sample) figure { return s.Address.Taken }, duration, resolution}, 0.7},
		{powerCut, metric{"the pause at the virtual IP", func(s sample) figure { return s.Clients[person].Pause }, duration, resolution}, 0.6},
		{powerCut, watchAtAddress, 1.5},
		{plannedMove, metric{"failed requests at the virtual IP", func(s sample) figure { return s.Clients[person].Failed }, number, 1}, 0},
		{plannedMove, slowestAtAddress, 0.2},
		{partition, metric{"until only one master has the virtual IP", func(s sample) figure { return s.Address.Shared }, duration, resolution}, 2},
		{partition, nodeWaits, 1},
		{partition, watchAtAddress, 1.5},
		{balancersDie, metric{"a node's pause", func(s sample) figure { return s.Clients[onNode].Pause }, duration, resolution}, 0.3},
		{lateLoss, nodeWaits, 0.5},
		{slowDisk, writingMetrics(kinds()...)[0], asHAProxy},
		{slowDisk, writingMetrics(kinds()...)[1], 10},
		{linkFlaps, nodeWaits, asHAProxy},
		{mastersStarved, metric{"all failed requests", sample.failed, number, 1}, asHAProxy},
		{mastersStarved, slowestAtAddress, asHAProxy},
	}
}

// goalTable returns each goal with the stacks' medians, and in how many repeats hactl met it.
func goalTable(all samples) string {
	t := tableHead(comparing([]string{"failure", "median of", "goal"}, "goal met in")...)
	for _, g := range goals() {
		own := g.sorted(all.of(ours, g.failure))
		if len(own) == 0 {
			continue
		}
		most, limit := g.most, "at most "+g.text(figure{Value: g.most})
		if most == asHAProxy {
			most, limit = math.Inf(1), "no more than the others"
			for _, stack := range []string{guide, tuned} {
				if theirs := g.sorted(all.of(stack, g.failure)); len(theirs) > 0 {
					most = min(most, median(theirs).Value)
				}
			}
		}
		met := 0
		for _, f := range own {
			if f.Value <= most && !f.Open {
				met++
			}
		}
		times := fmt.Sprintf("%d of %d repeats", met, len(own))
		if 2*met <= len(own) {
			times = "**" + times + ": missed**"
		}
		cells, _ := g.cells(all, g.failure)
		t += tableLine(slices.Concat([]string{strings.Replace(g.failure, lateLoss, packetLoss+", after 5 s", 1), g.name, limit}, cells, []string{times})...)
	}
	return t
}
