package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// metric is one figure of each sample. Less is better.
type metric struct {
	name  string
	of    func(sample) figure
	text  func(figure) string
	least float64 // the smallest difference that matters
}

// resolution is the time between two requests of a client, in seconds.
const resolution = 0.1

// metricsOf returns the metrics of a kind of client.
func metricsOf(kind string) []metric {
	return []metric{
		{"pause", func(s sample) figure { return s.Clients[kind].Pause }, duration, resolution},
		{"slowest request", func(s sample) figure { return s.Clients[kind].Slowest }, duration, resolution},
		{"longest silence of a watch", func(s sample) figure { return s.Clients[kind].Informer }, duration, resolution},
		{"failed requests", func(s sample) figure { return s.Clients[kind].Failed }, number, 1},
	}
}

func newPod() metric {
	return metric{"wait", func(s sample) figure { return s.NewPod }, duration, resolution}
}

func seconds(f figure) string {
	if f.Value >= 10 {
		return count(f)
	}
	return f.sign() + fmt.Sprintf("%.2f", f.Value)
}

func count(f figure) string { return f.sign() + fmt.Sprintf("%.0f", f.Value) }

// duration and number are seconds and count in words, for tables.
func duration(f figure) string { return strings.Replace(seconds(f), "≥", "at least ", 1) + " s" }
func number(f figure) string   { return strings.Replace(count(f), "≥", "at least ", 1) }

func (f figure) sign() string {
	if f.Open {
		return "≥"
	}
	return ""
}

// sorted returns the samples' figures, the best first.
func (m metric) sorted(some samples) (all []figure) {
	for _, s := range some {
		all = append(all, m.of(s))
	}
	slices.SortStableFunc(all, func(a, b figure) int { return cmp.Compare(a.Value, b.Value) })
	return all
}

// median returns the upper median of sorted figures. It is open if one of those up to it is: had that
// been measured to its end, the median might be another.
func median(sorted []figure) figure {
	half := sorted[:len(sorted)/2+1]
	return figure{half[len(half)-1].Value, slices.ContainsFunc(half, func(f figure) bool { return f.Open })}
}

// verdict is how hactl compares with another stack.
type verdict string

const (
	win  verdict = "win"
	tie  verdict = "tie"
	loss verdict = "loss"
)

// compare returns a tie unless the medians differ by m.least, and chance does not explain it. hactl
// does not win with a figure that might have grown past the other's.
func (m metric) compare(ours, theirs samples) verdict {
	a, b := m.sorted(ours), m.sorted(theirs)
	lead, z := median(b).Value-median(a).Value, mannWhitney(a, b)
	const significant = 1.96 // p < 0.05, two-sided
	switch {
	case lead >= m.least && z > significant && (!median(a).Open || median(b).Open):
		return win
	case lead <= -m.least && z < -significant:
		return loss
	}
	return tie
}

// mannWhitney returns the z score of the Mann-Whitney U test, which is positive if a's figures tend to
// be smaller. Without a correction for ties, it errs towards 0.
func mannWhitney(a, b []figure) float64 {
	var u float64 // less its mean
	for _, x := range a {
		for _, y := range b {
			u += float64(cmp.Compare(y.Value, x.Value)) / 2
		}
	}
	n, m := float64(len(a)), float64(len(b))
	return u / math.Sqrt(n*m*(n+m+1)/12)
}
