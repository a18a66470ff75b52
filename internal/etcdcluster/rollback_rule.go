package etcdcluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// Raft relies on members that never forget what they have written. One whose disk was rolled back to
// an older image has. If such members are a majority, they elect one of themselves, and go on
// without writes that clients were told about.

// historyAction is what a member does about the others' histories.
type historyAction int

const (
	proceed  historyAction = iota
	holdBack               // for now: it must not vote
	outdated               // it has forgotten entries, and cannot catch up as the member that it is
	diverged               // it has acknowledged writes that others have replaced with their own
)

// peerHistory is another master's History, compared with this member's.
type peerHistory struct {
	etcddata.History
	conflicts bool // the two have committed different entries at the same index
}

// historyView is all that decides a member's course.
type historyView struct {
	own    etcddata.History
	peers  []peerHistory // those of the same cluster that have answered
	voters []string      // their IDs, according to its own log; nil: several, and it does not matter which
	forgot bool          // a leader has counted on entries that it does not have
	// damaged says that a majority has found its data to differ from theirs.
	damaged bool
	// diverged is why it was last found to have diverged; empty: it was not.
	diverged string
}

// decide returns the member's course, and why.
func (s historyView) decide() (historyAction, string) {
	quorum := majority.Of(len(s.voters))
	conflicting := s.which(func(p peerHistory) bool { return p.conflicts })
	led := s.which(func(p peerHistory) bool { return p.Led })
	agreeing := s.which(func(p peerHistory) bool { return !p.conflicts && s.votes(p.History) })
	// A minority that is known to have diverged, and stays out, says nothing against this member.
	opposed := len(conflicting) >= quorum || slices.ContainsFunc(conflicting, func(p peerHistory) bool { return !p.Diverged })
	switch {
	case slices.ContainsFunc(conflicting, func(p peerHistory) bool { return p.Led }), opposed && 1+len(agreeing) < quorum:
		return diverged, fmt.Sprintf("it has acknowledged writes that are missing on %s, which continued from older data", mastersOf(conflicting))
	case s.diverged != "" && !s.isConfirmed():
		return diverged, s.diverged
	case slices.ContainsFunc(conflicting, func(p peerHistory) bool { return p.Runs }):
		return holdBack, "the data on " + mastersOf(conflicting) + " has another history"
	case s.forgot && len(led) > 0:
		return outdated, forgotWhy
	case s.damaged && len(led) > 0: // it would only make them hash all their data, and be outvoted again
		return holdBack, "its data differs from the majority's, and the others have a quorum without it; it has to be replaced"
	}
	for _, ahead := range s.which(func(p peerHistory) bool { return !p.conflicts && s.own.Last.Before(p.Acknowledged) }) {
		alike := s.which(func(p peerHistory) bool { return p.Runs && s.votes(p.History) && p.Last.Before(ahead.Acknowledged) })
		switch {
		case !s.votes(s.own):
		case quorum == 1: // it would elect itself
			return outdated, forgotWhy
		case len(led) == 0 && 1+len(alike) >= quorum:
			return holdBack, fmt.Sprintf("%s has acknowledged writes that are missing here and on %s, and must lead first", ahead.Master, mastersOf(alike))
		}
	}
	return proceed, ""
}

// isConfirmed reports whether a quorum, or a member with a leader, is known to share this member's
// history. Silence does not show that, nor does a log that no longer reaches back to the end of this member's log.
func (s historyView) isConfirmed() bool {
	hasAll := func(p peerHistory) bool { return p.Asked.Index != 0 && !p.conflicts }
	alike := s.which(func(p peerHistory) bool {
		isPrefix := !p.conflicts && p.Acknowledged.Index <= s.own.Acknowledged.Index
		agrees := hasAll(p) || isPrefix
		return s.votes(p.History) && agrees
	})
	return 1+len(alike) >= majority.Of(len(s.voters)) || slices.ContainsFunc(s.peers, func(p peerHistory) bool { return p.Led && hasAll(p) })
}

const forgotWhy = "its data is older than what it had confirmed to the others, as after a return to an older disk image"

func (s historyView) votes(h etcddata.History) bool { return slices.Contains(s.voters, h.MemberID) }

func (s historyView) which(is func(peerHistory) bool) []peerHistory {
	return slices.DeleteFunc(slices.Clone(s.peers), func(p peerHistory) bool { return !is(p) })
}

func mastersOf(peers []peerHistory) string {
	var names []string
	for _, p := range peers {
		names = append(names, p.Master)
	}
	slices.Sort(names)
	return strings.Join(names, " and ")
}
