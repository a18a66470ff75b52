package watchdog

import (
	"cmp"
	"fmt"
	"time"
)

// Mark says that restarts of its units do not help a host. Others should take over its work,
// and a person should look at it. The zero value is for a healthy host.
type Mark struct {
	On     bool      `json:"on"`
	Reason string    `json:"reason,omitempty"` // for people
	Since  time.Time `json:"since,omitzero"`   // of On
	// IllSince and WellSince are since when each check has had the same result.
	IllSince  time.Time `json:"illSince,omitzero"`
	WellSince time.Time `json:"wellSince,omitzero"`
	// FailedAt is the latest sign that the host is ill; zero: it is not. That can be long ago: a
	// crash loop is reported until a process has worked for Policy.Grace.
	FailedAt time.Time `json:"-"`
}

// MarkPolicy says when a host is quarantined, and when that ends. Zero fields get the
// defaults.
type MarkPolicy struct {
	After time.Duration // for how long restarts must not have helped; default 2m
	Until time.Duration // for how long everything must be healthy before the mark is removed; default 1m
}

// MarkPolicy's defaults.
const (
	MarkAfter = 2 * time.Minute
	MarkUntil = time.Minute
)

// Next returns the mark after another check of the host's units. Only vital units count, which
// are those that make the host a master. A pause or a sick dependency does not quarantine the host,
// because a person wanted the pause, and the dependency is not the host's fault. Next is pure.
func (m Mark) Next(p MarkPolicy, vital map[string]bool, units []TargetStatus, now time.Time) Mark {
	p.After, p.Until = cmp.Or(p.After, MarkAfter), cmp.Or(p.Until, MarkUntil)
	why, well := "", true
	m.FailedAt = time.Time{}
	for _, u := range units {
		if !vital[u.Unit] {
			continue
		}
		if u.Action.Reason != Healthy {
			well = false
		}
		at := u.failedAt(now)
		if latest := why == "" || at.After(m.FailedAt); latest && isUnrepairable(u.Action) {
			why, m.FailedAt = fmt.Sprintf("%s: %s", u.Unit, u.Action), at
		}
	}
	m.IllSince, m.WellSince = since(m.IllSince, why != "", now), since(m.WellSince, well, now)
	switch {
	case !m.On && why != "" && m.FailedAt.Sub(m.IllSince) >= p.After:
		m.On, m.Reason, m.Since = true, why, now
	case m.On && well && now.Sub(m.WellSince) >= p.Until:
		m.On, m.Reason, m.Since = false, "", time.Time{}
	}
	return m
}

// isUnrepairable reports whether the watchdog can do nothing more.
func isUnrepairable(a Action) bool {
	beyondHelp := a.Reason == BudgetUsed || a.Reason == Blind || a.Reason == Crashing
	return a.Kind == Hold && beyondHelp
}

// failedAt returns the latest sign of illness of a unit that is beyond help.
func (u TargetStatus) failedAt(now time.Time) time.Time {
	if u.Action.Reason == Crashing {
		return u.Ended
	}
	return now
}

// since returns since when now has been true, given the last result t.
func since(t time.Time, now bool, at time.Time) time.Time {
	switch {
	case !now:
		return time.Time{}
	case t.IsZero():
		return at
	default:
		return t
	}
}
