package collect

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/status"
)

// join combines what etcd reported.
func join(c *config.Cluster, said etcdFacts) status.Etcd {
	e := status.Etcd{Quorum: status.No, Membership: status.No, Quota: int64(c.Etcd.Quota), Members: []status.Member{}}
	if said.err == nil {
		e.Quorum, e.Membership = status.Yes, status.Yes
	}
	byID, distrust := map[string]string{}, 0
	for _, m := range said.members {
		byID[m.IDText] = m.Name
	}
	for _, m := range said.members {
		if m.Unlisted {
			continue // a master that has not joined, the new address of one, or a member from before a recovery
		}
		e.Members = append(e.Members, member(c, m, byID))
		if m.DBQuota > 0 {
			e.Quota = m.DBQuota
		}
		if !m.Reachable && untrusted(m.Error) {
			distrust++
		}
	}
	for _, a := range etcdadmin.Alarms(said.members) {
		if a.Member == "" && !slices.Contains(e.Alarms, a.Kind) {
			e.Alarms = append(e.Alarms, a.Kind)
		}
	}
	e.Clusters = clusters(c, said.members)
	e.Members = distinct(e.Members)
	slices.SortStableFunc(e.Members, func(a, b status.Member) int { return rank(c, a.Name) - rank(c, b.Name) })
	e.Leader, e.Term = leader(e.Members)
	for i := range e.Members {
		// A member that was frozen still believes to be the leader.
		if m := &e.Members[i]; m.Role == status.RoleLeader && m.Name != e.Leader {
			m.Role = status.RoleVoter
		}
	}
	switch {
	case e.Quorum == status.Yes:
	case distrust > 0 && distrust == len(said.members):
		e.Quorum, e.Membership, e.Why = status.Unclear, status.Unclear, e.Members[0].Error
	case describeError(said.err) == noAnswer && followed(e):
		// A slow answer does not mean that the quorum is lost: enough voters agree on a leader.
		e.Quorum, e.Why = status.Unclear, "a read had no answer in time, though enough voters follow "+e.Leader
	default:
		e.Why = whyNoQuorum(e.Members, said.err)
	}
	return e
}

// clusters returns the masters of each cluster that has a leader, starting with the cluster of
// the listed members; nil: there is only one.
func clusters(c *config.Cluster, members []etcdadmin.MemberStatus) [][]string {
	var ids []string
	masters := map[string][]string{}
	for _, unlisted := range []bool{false, true} {
		for _, m := range members {
			if m.Unlisted != unlisted || !m.Reachable || m.LeaderID == "" || m.ClusterID == "" {
				continue
			}
			if masters[m.ClusterID] == nil {
				ids = append(ids, m.ClusterID)
			}
			masters[m.ClusterID] = append(masters[m.ClusterID], masterAt(c, m))
		}
	}
	if len(ids) < 2 {
		return nil
	}
	var all [][]string
	for _, id := range ids {
		all = append(all, masters[id])
	}
	return all
}

// masterAt returns the name of the master whose member m is. For an unlisted member only the
// address is known.
func masterAt(c *config.Cluster, m etcdadmin.MemberStatus) string {
	if i := slices.IndexFunc(c.Masters, func(o config.Master) bool { return o.EtcdClientURL() == m.Endpoint }); i >= 0 {
		return c.Masters[i].Name
	}
	return m.Name
}

// followed reports whether a quorum of the voters responds and sees the same leader, which also
// answers.
func followed(e status.Etcd) bool {
	voters, follow, leads := 0, 0, false
	for _, m := range e.Members {
		if m.Role == status.RoleLearner {
			continue
		}
		voters++
		if m.Reachable && m.Leader != "" && m.Leader == e.Leader && m.Term == e.Term {
			follow++
			leads = leads || m.Name == e.Leader
		}
	}
	return leads && follow >= majority.Of(voters)
}

// member converts a member's status for the report. An endpoint that did not answer, and is in no
// list of members, gets its master's name.
func member(c *config.Cluster, m etcdadmin.MemberStatus, byID map[string]string) status.Member {
	out := status.Member{
		Name: cmp.Or(m.Name, masterAt(c, m)), ID: m.IDText, Role: string(m.Role), Endpoint: m.Endpoint, Reachable: m.Reachable, Error: shorten(m.Error),
		Term: m.Term, Index: m.Index, Applied: m.Applied, DBSize: m.DBSize, DBInUse: m.DBInUse, Version: m.Version,
		Latency: status.In(m.Latency), Alarms: m.Alarms,
	}
	if master, ok := c.MasterByName(m.Name); ok && len(m.PeerURLs) > 0 {
		out.PeerURL = m.PeerURLs[0]
		if want := master.EtcdPeerURL(); !slices.Contains(m.PeerURLs, want) {
			out.MovedTo = want
		}
	}
	if m.LeaderID != "" {
		out.Leader = cmp.Or(byID[m.LeaderID], m.LeaderID)
	}
	return out
}

// distinct merges two members with the same name: the one at the master's address is not the one
// in the list, for instance because it has new data.
func distinct(list []status.Member) []status.Member {
	var out []status.Member
	for _, m := range list {
		at := slices.IndexFunc(out, func(o status.Member) bool { return o.Name == m.Name && m.Name != "" })
		switch {
		case at < 0:
			out = append(out, m)
		case out[at].Reachable && !m.Reachable:
			m.Error = "another member responds there: " + out[at].ID
			out[at] = m
		}
	}
	return out
}

// leader returns the leader that the members with the highest term see.
func leader(list []status.Member) (name string, term uint64) {
	for _, m := range list {
		if m.Reachable && m.Term > term {
			name, term = "", m.Term
		}
		if m.Reachable && m.Term == term && m.Leader != "" {
			name = m.Leader
		}
	}
	return name, term
}

// whyNoQuorum prefers the reason of a member that answers.
func whyNoQuorum(list []status.Member, err error) string {
	answer := false
	for _, m := range list {
		if m.Reachable && m.Leader == "" {
			return m.Name + " sees no leader"
		}
		answer = answer || m.Reachable
	}
	if !answer {
		return "no member responds"
	}
	return describeError(err)
}

// rank orders members like the masters, with unknown ones last.
func rank(c *config.Cluster, name string) int {
	if i := slices.IndexFunc(c.Masters, func(m config.Master) bool { return m.Name == name }); i >= 0 {
		return i
	}
	return len(c.Masters)
}

// unknownEtcd returns etcd's state if it could not be asked at all.
func unknownEtcd(c *config.Cluster, err error) status.Etcd {
	why := oneLine(err.Error())
	e := status.Etcd{Quorum: status.Unclear, Why: why, Membership: status.Unclear, Quota: int64(c.Etcd.Quota)}
	for _, m := range c.Masters {
		e.Members = append(e.Members, status.Member{Name: m.Name, Endpoint: m.EtcdClientURL(), Error: "not asked: " + why})
	}
	return e
}

// listed returns first the configured singletons, whether or not etcd knows them, and then all
// others in etcd.
func listed(c *config.Cluster, infos []etcdlock.Info, known string) []status.Singleton {
	byName := make(map[string]status.Singleton, len(infos))
	for _, i := range infos {
		s := status.Singleton{
			Name: i.Name, Known: known, Holder: i.Holder, Token: i.Token, Since: i.Since, TTL: status.In(i.TTL), Renewed: i.Renewed,
			Waiting: []string{}, MoveTo: i.MoveTo, Paused: i.Paused,
		}
		for _, w := range i.Waiting {
			s.Waiting = append(s.Waiting, w.Name)
		}
		if i.Unreadable != "" {
			s.Known = ""
		}
		byName[i.Name] = s
	}
	all := []status.Singleton{}
	for _, want := range c.Singletons {
		s, ok := byName[want.Name]
		if !ok {
			s = status.Singleton{Name: want.Name, Known: known, Waiting: []string{}}
		}
		all = append(all, s)
		delete(byName, want.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		extra := byName[name]
		extra.Extra = true
		all = append(all, extra)
	}
	return all
}

// splitVIP moves the lease of the virtual IP from r's singletons to r.VIP, if c has such an address.
func splitVIP(r *status.Report, c *config.Cluster) {
	if c.FrontDoor.VIP == "" {
		return
	}
	v := &status.VIP{Singleton: status.Singleton{Name: config.VIPSingleton}}
	if i := slices.IndexFunc(r.Singletons, func(s status.Singleton) bool { return s.Name == v.Name }); i >= 0 {
		v.Singleton, v.Extra = r.Singletons[i], false
		r.Singletons = slices.Delete(r.Singletons, i, i+1)
	} else if r.Etcd.Quorum == status.Yes { // no master has ever been a candidate
		v.Known, v.Waiting = status.Linearizable, []string{}
	}
	if r.Etcd.Quorum == status.No { // the record is still there, but its holder has given the address up
		v.Holder = ""
	}
	for _, a := range c.FrontDoor.VIPs() {
		v.Addresses = append(v.Addresses, a.String())
	}
	r.VIP = v
}
