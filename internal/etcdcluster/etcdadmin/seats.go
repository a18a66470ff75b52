package etcdadmin

import (
	"slices"

	"github.com/hactl/hactl/internal/config"
)

// Membership reports whether the master self is one of the members, and how many of the other
// masters in the configuration are. If there are spares and others is the number of member slots,
// self must stay out.
func Membership(ms []MemberStatus, c *config.Cluster, self string) (mine bool, others int) {
	for _, o := range c.Masters {
		has := slices.ContainsFunc(ms, func(m MemberStatus) bool {
			return m.IDText != "" && !m.Unlisted && (m.Name == o.Name || slices.Contains(m.PeerURLs, o.EtcdPeerURL()))
		})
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
