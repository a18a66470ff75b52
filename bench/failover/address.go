package main

import (
	"slices"
	"time"
)

// addressLog is what has happened to the virtual IP in an incident.
type addressLog struct {
	old   string // its holder before
	began time.Time

	taken, shared time.Time // when another master was first seen with it, and when two last were
	stillShared   bool
}

func (l *addressLog) saw(holders []string, at time.Time) {
	if l.taken.IsZero() && slices.ContainsFunc(holders, func(h string) bool { return h != l.old }) {
		l.taken = at
	}
	if l.stillShared = len(holders) > 1; l.stillShared {
		l.shared = at
	}
}

// handOver is how the virtual IP changed hands, in seconds from the beginning of the failure.
type handOver struct {
	Taken  figure // until another master had it
	Shared figure // until the last moment at which two had it; 0: never
}

// noticed sums up the time until to.
func (l *addressLog) noticed(to time.Time) (h handOver) {
	h.Taken = figure{l.taken.Sub(l.began).Seconds(), false}
	if l.taken.IsZero() {
		h.Taken = figure{to.Sub(l.began).Seconds(), true}
	}
	if !l.shared.IsZero() {
		h.Shared = figure{l.shared.Sub(l.began).Seconds(), l.stillShared}
	}
	return h
}
