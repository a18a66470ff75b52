package dashboard

import (
	"slices"
	"time"
)

// span is a period that the page can show.
type span struct {
	Name   string
	Length time.Duration
}

var (
	// spans can always be chosen.
	spans = []span{{"1h", time.Hour}, usualSpan, {"24h", 24 * time.Hour}, {"7d", Memory}}
	// shortSpans replace usualSpan while one of them has room for all that is known.
	shortSpans = []span{{"5m", 5 * time.Minute}, {"10m", 10 * time.Minute}, {"30m", 30 * time.Minute},
		{"1h", time.Hour}, {"2h", 2 * time.Hour}, {"4h", 4 * time.Hour}}
	usualSpan = span{"6h", 6 * time.Hour}
)

// spansOf returns the periods on offer, the shortest first, and the one with this name. For any other
// name, that is the one that fits the cluster's age.
func spansOf(l snapshot, name string) (offered []span, shown span) {
	shown = usualSpan
	if age, known := l.age(); known {
		if i := slices.IndexFunc(shortSpans, func(s span) bool { return age <= s.Length }); i >= 0 {
			shown = shortSpans[i]
		}
	}
	offered = slices.Clone(spans)
	if i := slices.IndexFunc(offered, func(s span) bool { return s.Length >= shown.Length }); offered[i] != shown {
		offered = slices.Insert(offered, i, shown)
	}
	if i := slices.IndexFunc(offered, func(s span) bool { return s.Name == name }); i >= 0 {
		shown = offered[i]
	}
	return offered, shown
}

// age returns the age of the oldest event or metric.
func (l snapshot) age() (age time.Duration, known bool) {
	if len(l.events) > 0 {
		age, known = l.report.Time.Sub(l.events[0].Time), true
	}
	for _, samples := range l.trends {
		if len(samples) > 0 {
			age, known = max(age, l.report.Time.Sub(samples[0].Time)), true
		}
	}
	return age, known
}
