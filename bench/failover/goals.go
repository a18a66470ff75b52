package main

import (
	"fmt"
	"math"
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
	nodeWaits := metric{"longest wait on a node, s", func(s sample) figure { return s.Clients[onNode].longest() }, seconds, resolution}
	return []goal{
		{powerCut, metric{"a pod's failed new connections", func(s sample) figure { return s.Clients[inPod].FailedReads }, count, 1}, 0},
		{powerCut, metric{"a pod's informer, s", func(s sample) figure { return s.Clients[inPod].Informer }, seconds, resolution}, 1},
		{powerCut, metric{"another master has the virtual IP, s", func(s sample) figure { return s.Address.Taken }, seconds, resolution}, 0.7},
		{powerCut, metric{"a person's pause, s", func(s sample) figure { return s.Clients[person].Pause }, seconds, resolution}, 0.7},
		{plannedMove, metric{"a person's failed requests", func(s sample) figure { return s.Clients[person].Failed }, count, 1}, 0},
		{partition, metric{"two masters have the virtual IP until, s", func(s sample) figure { return s.Address.Shared }, seconds, resolution}, 2},
		{partition, nodeWaits, 1},
		{balancersDie, metric{"a node's pause, s", func(s sample) figure { return s.Clients[onNode].Pause }, seconds, resolution}, 0.2},
		{lateLoss, metric{"after 5 s: " + nodeWaits.name, nodeWaits.of, seconds, resolution}, 1},
		{mastersStarved, metric{"all failed requests", sample.failed, count, 1}, asHAProxy},
	}
}

// goalTable returns each goal with the stacks' medians, and in how many repeats hactl met it.
func goalTable(all samples) string {
	t := tableHead("failure", "figure", "goal", "hactl / stock / tuned", "hactl met it")
	for _, g := range goals() {
		own := g.sorted(all.of(ours, g.failure))
		if len(own) == 0 {
			continue
		}
		most, limit := g.most, fmt.Sprint("≤ ", g.most)
		if most == asHAProxy {
			most, limit = math.Inf(1), "≤ both"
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
		times := fmt.Sprintf("%d of %d", met, len(own))
		if 2*met <= len(own) {
			times = "**missed**: " + times
		}
		cell, _ := g.cell(all, g.failure)
		t += tableLine(5, strings.Replace(g.failure, lateLoss, packetLoss, 1), g.name, limit, cell, times)
	}
	return t
}
