package restart

import (
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/status"
)

const m1, m2, m3 = "m1", "m2", "m3"

func voter(name, id string) etcdadmin.MemberStatus {
	return etcdadmin.MemberStatus{Name: name, IDText: id, Role: etcdadmin.Voter, Reachable: true, LeaderID: "a"}
}

// mayRestartMember asks for a planned restart of the member "a". Reads work if the healthy voters are a quorum.
func mayRestartMember(ms []etcdadmin.MemberStatus) error {
	members := Members(ms, func(m etcdadmin.MemberStatus) bool { return m.IDText == "a" })
	return May(View{Quorum: etcdadmin.Quorum(ms), Members: members}, Etcd, Planned)
}

// A member can be restarted if the others are a quorum, or if waiting would not make them one.
// A member that was removed but still answers does not count for the quorum.
func TestANeededMemberIsNotRestarted(t *testing.T) {
	ill := func(m etcdadmin.MemberStatus) etcdadmin.MemberStatus { m.Reachable = false; return m }
	learner, removed := voter(m3, "c"), voter("m4", "d")
	learner.Role, removed.Unlisted = etcdadmin.Learner, true
	for _, c := range []struct {
		what string
		ms   []etcdadmin.MemberStatus
		may  bool
	}{
		{"three are well", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), voter(m3, "c")}, true},
		{"one of three is ill", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), ill(voter(m3, "c"))}, false},
		{"and one that was removed answers", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), ill(voter(m3, "c")), removed}, false},
		{"one of five is ill", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), ill(voter(m3, "c")), voter("m4", "d"), voter("m5", "e")}, true},
		{"two of five are ill", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), ill(voter(m3, "c")), ill(voter("m4", "d")), voter("m5", "e")}, false},
		{"ours is ill", []etcdadmin.MemberStatus{ill(voter(m1, "a")), voter(m2, "b"), voter(m3, "c")}, true},
		{"ours is ill, and another, too", []etcdadmin.MemberStatus{ill(voter(m1, "a")), voter(m2, "b"), ill(voter(m3, "c"))}, true},
		{"one alone", []etcdadmin.MemberStatus{voter(m1, "a")}, true},
		{"two", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b")}, true},
		{"two, and one that was removed is off", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), ill(removed)}, true},
		{"two and a learner", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), ill(learner)}, true},
	} {
		if why := mayRestartMember(c.ms); (why == nil) != c.may {
			t.Errorf("%s: %v, want may = %v", c.what, why, c.may)
		}
	}
}

func TestTheLastAPIServerIsNotRestarted(t *testing.T) {
	server := func(name string, ready status.Answer) status.APIServer {
		return status.APIServer{Master: name, Ready: ready}
	}
	for _, c := range []struct {
		what    string
		servers []status.APIServer
		may     bool
	}{
		{"another serves", []status.APIServer{server(m1, status.Yes), server(m2, status.No), server(m3, status.Yes)}, true},
		{"no other serves", []status.APIServer{server(m1, status.Yes), server(m2, status.No), server(m3, "")}, false},
		{"ours does not serve either", []status.APIServer{server(m2, status.No), server(m1, status.No)}, true},
		{"the only one", []status.APIServer{server(m1, status.Yes)}, true},
	} {
		if why := May(Reported(&status.Report{APIServers: c.servers}, m1), APIServer, Planned); (why == nil) != c.may {
			t.Errorf("%s: %v, want may = %v", c.what, why, c.may)
		}
	}
}

func TestNobodyWaitsForAMachineWithoutAMember(t *testing.T) {
	for _, c := range []struct {
		what string
		etcd status.Etcd
		may  bool
	}{
		{"m2 is a spare", status.Etcd{Membership: status.Yes, Members: []status.Member{{Name: m1}}}, true},
		{"m2 is down", status.Etcd{Membership: status.Yes, Members: []status.Member{{Name: m1}, {Name: m2}}}, false},
		{"it is not known", status.Etcd{Membership: status.No, Members: []status.Member{{Name: m1}}}, false},
	} {
		report := &status.Report{
			Etcd:       c.etcd,
			APIServers: []status.APIServer{{Master: m1, Ready: status.Yes}, {Master: m2, Ready: status.No}},
			Balancers:  []status.Balancer{{Name: m1, Serving: status.Yes}, {Name: m2, Serving: status.No}},
		}
		for _, why := range []error{May(Reported(report, m1), APIServer, Planned), May(Reported(report, m1), Balancer, Planned)} {
			if (why == nil) != c.may {
				t.Errorf("%s: %v, want may = %v", c.what, why, c.may)
			}
		}
	}
}
