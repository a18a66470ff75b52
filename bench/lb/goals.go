package main

import "fmt"

// goals collects goals and results.
type goals struct{ lines []goal }

type goal struct {
	what, want string
	got        float64
	met        bool
}

// atLeast adds a goal that is met if got is at least want.
func (g *goals) atLeast(what string, got, want float64) {
	g.lines = append(g.lines, goal{what, fmt.Sprintf("≥ %.2f", want), got, got >= want})
}

// atMost adds a goal that is met if got is at most want.
func (g *goals) atMost(what string, got, want float64) {
	g.lines = append(g.lines, goal{what, fmt.Sprintf("≤ %.2f", want), got, got <= want})
}

func (g *goals) print() {
	if len(g.lines) == 0 {
		return
	}
	fmt.Printf("\n## goals of hactl (ratios to HAProxy in the same run, medians)\n\n| goal | wanted | measured | |\n|---|---|---|---|\n")
	for _, l := range g.lines {
		fmt.Printf("| %s | %s | %.2f | %s |\n", l.what, l.want, l.got, map[bool]string{true: "met", false: "MISSED"}[l.met])
	}
}

// judge adds the goals of a workload for hactl, and for hactl-hello, which keeps the first bytes
// from each client for a replay, as it does in front of API servers.
func (g *goals) judge(workload string, all map[string]*series) {
	if ours := all["hactl"]; ours != nil {
		g.judgeOne(workload, "", ours)
		for _, other := range []struct{ name, with string }{{"haproxy-splice", "forced splice"}, {"haproxy-auto", "splice-auto"}} {
			if theirs := all[other.name]; theirs != nil && workload == "bulk" {
				g.atLeast("bulk, to HAProxy with "+other.with, median(ours.rate)/median(theirs.rate), 1.1)
			}
		}
	}
	if ours := all["hactl-hello"]; ours != nil {
		g.judgeOne(workload, ", with replay", ours)
	}
}

func (g *goals) judgeOne(workload, with string, ours *series) {
	switch workload {
	case "small":
		g.atLeast("requests/s, 64 connections"+with, median(ours.rate), 0.9)
		g.atMost("CPU a request"+with, median(ours.cpu), 1.1)
	case "conn":
		g.atLeast("new connections/s"+with, median(ours.rate), 0.9)
		g.atMost("CPU a connection"+with, median(ours.cpu), 1.1)
	case "bulk":
		g.atLeast("bulk, to HAProxy's default"+with, median(ours.rate), 1.65)
	case "latency":
		g.atMost("p50, one connection"+with, median(ours.p50), 1)
		g.atMost("p99, one connection"+with, median(ours.p99), 1)
	}
}
