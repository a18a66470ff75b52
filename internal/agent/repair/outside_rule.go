package repair

import (
	"time"

	"github.com/hactl/hactl/internal/lease/etcdlock"
)

const (
	// outsideAfter is how long etcd must have listed the members without ours: a member that is
	// being replaced is missing until its record names the new one.
	outsideAfter = 30 * time.Second
	// outsideAtStart is the same if this machine has not been a member since its agent started, as
	// after a boot: then it is hardly being replaced.
	outsideAtStart = 10 * time.Second
)

// membershipAnswer is what one answer from etcd says about this machine's member.
type membershipAnswer struct {
	foreign bool // the answer came from another cluster, which says nothing about our member
	listed  bool
	copied  bool // the member is listed, but answers elsewhere: this machine has a copy of its disk
	removed bool // the member itself has been told that it was removed
	stopped bool // this machine's units have been stopped for that reason
}

// outsideHistory is what the agent remembers about the answers since it started.
type outsideHistory struct {
	away   etcdlock.Absence
	was    bool // it has been a member since then
	member bool // it was one at the last answer
}

// outsideAction is what to do with this machine's units.
type outsideAction int

const (
	keepUnits outsideAction = iota
	stopUnits
	startUnits
)

// decide contains the whole rule: what to do after an answer.
func (h *outsideHistory) decide(s membershipAnswer, now time.Time) outsideAction {
	if s.foreign {
		return keepUnits
	}
	h.member = s.listed && !s.copied
	h.was = h.was || h.member
	switch {
	case s.removed || s.stopped:
		h.away.After = 0
	case h.was:
		h.away.After = outsideAfter
	default:
		h.away.After = outsideAtStart
	}
	switch {
	case h.away.Confirmed(h.member, now):
		return stopUnits
	case h.member && s.stopped:
		return startUnits
	}
	return keepUnits
}
