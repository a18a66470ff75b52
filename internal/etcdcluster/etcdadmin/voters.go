package etcdadmin

import (
	"slices"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/config"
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

// isCorrupt reports whether the alarm CORRUPT names the member.
func (m MemberStatus) isCorrupt() bool { return slices.Contains(m.Alarms, Corrupt) }

// Membership reports whether the master self is one of the members, and how many of the other
// masters in the configuration are. If there are spares and others is the number of member slots,
// self must stay out.
func Membership(ms []MemberStatus, c *config.Cluster, self string) (mine bool, others int) {
	for _, o := range c.Masters {
		has := slices.ContainsFunc(onlyMembers(ms), func(m MemberStatus) bool { return m.Name == o.Name || slices.Contains(m.PeerURLs, o.EtcdPeerURL()) })
		switch {
		case has && o.Name == self:
			mine = true
		case has:
			others++
		}
	}
	return mine, others
}

// Replaced reports whether a spare has taken the member slot of the master self.
func Replaced(ms []MemberStatus, c *config.Cluster, self string) bool {
	mine, others := Membership(ms, c, self)
	return c.HasSpares() && !mine && others >= c.Seats()
}
