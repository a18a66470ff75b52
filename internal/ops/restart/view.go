package restart

import (
	"cmp"
	"slices"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/status"
)

// View is what one master sees of the cluster. Only what concerns the part needs to be filled in.
type View struct {
	Quorum     bool       // a linearizable read works
	Members    []Instance // etcd's actual members, not the configured ones
	APIServers []Instance
	Balancers  []Instance
	Unheld     []string // the singletons that should run, and whose lease nobody holds
	// Maintenance is the master that is in maintenance, and so may go down at any time; empty: none.
	Maintenance string
}

// Instance is one etcd member, API server or load balancer.
type Instance struct {
	Name     string
	Own      bool // it belongs to the master that asks
	Up       bool // a member responds and follows a leader; a server is ready
	Learner  bool // a member that does not vote
	NoMember bool // a server of a machine without a member: a spare, or a master that is lost or has not joined
}

func (v View) ownMemberUp() bool {
	return slices.ContainsFunc(v.Members, func(i Instance) bool { return i.Own && i.Up })
}

// discounting returns the instances with that of another master in maintenance as down. If our own is down
// already, they stay as they are: its restart costs nothing, and may bring it back in time.
func (v View) discounting(all []Instance) []Instance {
	if v.Maintenance == "" || slices.ContainsFunc(all, func(i Instance) bool { return i.Own && !i.Up }) {
		return all
	}
	all = slices.Clone(all)
	for i := range all {
		if !all[i].Own && all[i].Name == v.Maintenance {
			all[i].Up = false
		}
	}
	return all
}

// Members converts what etcd's members have said. own recognises the member of the master that asks.
func Members(all []etcdadmin.MemberStatus, own func(etcdadmin.MemberStatus) bool) []Instance {
	var members []Instance
	for _, m := range all {
		if !m.Unlisted {
			members = append(members, Instance{Name: cmp.Or(m.Name, m.Endpoint, m.IDText), Own: own(m), Up: m.Healthy(), Learner: m.Role == etcdadmin.Learner})
		}
	}
	return members
}

// Reported converts a status report for the master called self.
func Reported(r *status.Report, self string) View {
	v := View{Quorum: r.Etcd.Quorum == status.Yes, Maintenance: r.MasterInMaintenance()}
	for _, m := range r.Etcd.Members {
		v.Members = append(v.Members, Instance{Name: m.Name, Own: m.Name == self, Up: m.Reachable && m.Leader != "", Learner: m.Role == status.RoleLearner})
	}
	server := func(name string, serves status.Answer) Instance {
		member := slices.ContainsFunc(v.Members, func(m Instance) bool { return m.Name == name })
		return Instance{Name: name, Own: name == self, Up: serves == status.Yes, NoMember: r.Etcd.Membership == status.Yes && !member}
	}
	for _, a := range r.APIServers {
		if a.Ready == status.Yes || !r.IsSpare(a.Master) {
			v.APIServers = append(v.APIServers, server(a.Master, a.Ready))
		}
	}
	for _, b := range r.Balancers {
		v.Balancers = append(v.Balancers, server(b.Name, b.Serving))
	}
	for _, s := range r.Singletons {
		if s.Holder == "" && !s.Paused && !s.Extra {
			v.Unheld = append(v.Unheld, s.Name)
		}
	}
	return v
}
