package etcdadmin

import (
	"slices"

	"github.com/hactl/hactl/internal/base/majority"
)

// WithoutUnlisted drops the endpoints that have no member, such as those of spares.
func WithoutUnlisted(members []MemberStatus) []MemberStatus {
	return slices.DeleteFunc(slices.Clone(members), func(m MemberStatus) bool { return m.Unlisted })
}

// Voters returns the number of healthy voters, and of all voters, on which a quorum depends. A
// healthy voter answers and follows a leader. An endpoint without a member does not count, such
// as a master's new address, or a master that has not joined. If no member answers with a list
// of all members, each endpoint counts as a voter: a false alarm is better than none.
func Voters(members []MemberStatus) (healthy, all int) {
	for _, m := range members {
		if m.Role == Learner || m.Unlisted {
			continue
		}
		all++
		if m.Healthy() {
			healthy++
		}
	}
	return healthy, all
}

// Quorum reports whether the healthy voters are a quorum.
func Quorum(members []MemberStatus) bool {
	healthy, all := Voters(members)
	return all > 0 && healthy >= majority.Of(all)
}

// Healthy reports whether a member answers and follows a leader.
func (m MemberStatus) Healthy() bool { return m.Reachable && m.LeaderID != "" }
