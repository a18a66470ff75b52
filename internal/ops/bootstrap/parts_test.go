package bootstrap

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/status"
)

func voter(name, id string) etcdadmin.MemberStatus {
	return etcdadmin.MemberStatus{
		Name: name, IDText: id, ClusterID: "c1", Role: etcdadmin.Voter, Reachable: true, LeaderID: "a",
		PeerURLs: []string{"https://" + name + ":2380"},
	}
}

func TestAMachineWhoseNameOrAddressIsTakenIsRefused(t *testing.T) {
	dead := voter(m2, "b")
	dead.Reachable = false
	added := voter("", "c")
	added.PeerURLs = []string{"https://m3:2380"}
	ms := []etcdadmin.MemberStatus{voter(m1, "a"), dead, added}
	for _, c := range []struct {
		name, url string
		taken     bool
	}{
		{m1, "https://elsewhere:2380", true},
		{"m9", "https://m1:2380", true},
		{m2, "https://m2:2380", false}, // dead, and is replaced
		{m3, "https://m3:2380", false}, // reserved for this machine
		{"m9", "https://m9:2380", false},
	} {
		if err := duplicate(ms, c.name, c.url); (err != nil) != c.taken || c.taken && exitcode.Of(err) != exitcode.Refused {
			t.Errorf("%s at %s: %v, want taken = %v", c.name, c.url, err, c.taken)
		}
	}
}

func TestOnlyTheSameClusterDecides(t *testing.T) {
	own := localState{HasIntent: true, Intent: etcddata.Intent{MemberID: "b", ClusterID: "c1"}}
	foreign := voter(m1, "a")
	foreign.ClusterID = "c2"
	silent := etcdadmin.MemberStatus{Endpoint: "https://m1:2379"}
	for _, c := range []struct {
		what string
		ms   []etcdadmin.MemberStatus
		want bool
	}{
		{"listed", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b")}, true},
		{"not listed", []etcdadmin.MemberStatus{voter(m1, "a")}, false},
		{"another cluster", []etcdadmin.MemberStatus{foreign}, true},
		{"nobody says", []etcdadmin.MemberStatus{silent}, true},
	} {
		if got := listsMember(c.ms, own); got != c.want {
			t.Errorf("%s: knows = %v, want %v", c.what, got, c.want)
		}
	}
}

func TestLeaveKeepsAQuorum(t *testing.T) {
	down := voter(m3, "c")
	down.Reachable = false
	step := func(id string) etcdadmin.Step { return etcdadmin.Step{Kind: etcdadmin.Remove, ID: id} }
	for _, c := range []struct {
		what string
		ms   []etcdadmin.MemberStatus
		ok   bool
	}{
		{"three well", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), voter(m3, "c")}, true},
		{"two well", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b")}, true},
		{"two of three well", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), down}, false},
		{"the last", []etcdadmin.MemberStatus{voter(m1, "a")}, false},
	} {
		err := leaveGuard(c.ms, step("a"))
		var refused *etcdadmin.RefusedError
		if (err == nil) != c.ok || err != nil && (!errors.As(err, &refused) || refused.Safe == "") {
			t.Errorf("%s: %v, want ok = %v", c.what, err, c.ok)
		}
	}
	if got := tolerance([]etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), voter(m3, "c")}); got != "2 of 3 voters will be left, of which 0 can fail" {
		t.Error(got)
	}
	gone := voter("m4", "d") // removed, but still answers
	gone.Unlisted = true
	if got := tolerance([]etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), voter(m3, "c"), gone}); got != "2 of 3 voters will be left, of which 0 can fail" {
		t.Errorf("beside one that was removed: %s", got)
	}
}

// If all masters got new addresses simultaneously, they cannot find each other, and the message says
// what to do.
func TestWhyTheOthersDoNotKnowAnAddress(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{fmt.Errorf("%w: connection refused", etcdadmin.ErrUnreachable), "give one its old address back"},
		{&etcdadmin.RefusedError{Why: "only 1 of 3 voters are healthy", Safe: "bring members back"}, "only 1 of 3 voters are healthy; bring members back"},
	} {
		if got := whyNotAnnounced(c.err); !strings.Contains(got, c.want) {
			t.Errorf("%v: it says %q, want %q", c.err, got, c.want)
		}
	}
}

func TestServing(t *testing.T) {
	good := status.Report{
		APIServers: []status.APIServer{{Master: m1, Ready: status.Yes}, {Master: m2, Ready: status.No}},
		Balancers:  []status.Balancer{{Name: m1, Serving: status.Yes}, {Name: m2, Serving: status.No}},
		Singletons: []status.Singleton{{Name: "kube-scheduler", Holder: m2}, {Name: "paused", Paused: true}, {Name: "of a trial", Extra: true}},
	}
	if w := notServing(&good, m1); len(w) > 0 {
		t.Errorf("waits for %v", w)
	}
	if w := strings.Join(notServing(&good, m2), "; "); w != "the API server is not ready; the balancer does not serve" {
		t.Errorf("m2 waits for %q", w)
	}
	good.Singletons[0].Holder = ""
	if w := strings.Join(notServing(&good, m1), "; "); w != "nobody runs kube-scheduler yet" {
		t.Errorf("waits for %q", w)
	}
	good.Etcd.Members = []status.Member{{Name: m1}, {Name: m2, Alarms: []string{"NOSPACE"}}}
	if w := notServing(&good, m1); len(w) > 0 {
		t.Errorf("without space in etcd it waits for %v", w)
	}
	if w := notServing(&status.Report{}, m1); len(w) != 3 {
		t.Errorf("with an empty report it waits for %v", w)
	}
}

func TestDiff(t *testing.T) {
	for _, c := range []struct{ ours, theirs, want string }{
		{"a\nb\nc\n", "a\nb\nc\n", ""},
		{"a\nb\nc\n", "a\nx\nc\n", "  a\n- b\n+ x\n"},
		{"a\nb\n", "a\nb\nc\n", "  b\n+ c\n"},
		{"x\n", "", "- x\n+ \n"},
		{"a\nb\nc\nd\ne\n", "b\nc\nd\n", "- a\n  d\n- e\n"},
		{"  a: 1\n", "  a: 1\x1b[2J\r\n", "-   a: 1\n+ \"  a: 1\\x1b[2J\\r\"\n"},
	} {
		if got := diff(c.ours, c.theirs); got != c.want {
			t.Errorf("diff(%q, %q) =\n%swant\n%s", c.ours, c.theirs, got, c.want)
		}
	}
}

func TestALateMemberIsNamedOnce(t *testing.T) {
	var b strings.Builder
	r := newCommand(Config{Progress: &b})
	r.cluster = testCluster()
	for range 2 {
		r.sayLate("https://127.93.0.2:2379")
	}
	if strings.Count(b.String(), "\n") != 1 || !strings.HasSuffix(b.String(), "waiting: no response yet from the etcd member of m2 (https://127.93.0.2:2379)\n") {
		t.Errorf("got %q", b.String())
	}
}

func TestStopOrder(t *testing.T) {
	names := []string{"hactl-etcd.service", "hactl-lb.service", "kube-apiserver.service", "hactl-lb.socket", "podmaster@x.service", "hactl.target", "hactl-agent.service"}
	slices.SortStableFunc(names, func(a, b string) int { return stopRank(a) - stopRank(b) })
	want := []string{"hactl-agent.service", "podmaster@x.service", "hactl-lb.socket", "hactl-lb.service", "kube-apiserver.service", "hactl-etcd.service", "hactl.target"}
	if !slices.Equal(names, want) {
		t.Errorf("order of stopping\n got %v\nwant %v", names, want)
	}
}

func TestNotUsedYet(t *testing.T) {
	for state, want := range map[string]bool{status.BackendReady: false, status.BackendDrained: false, status.BackendRemoved: false, "draining": true} {
		r := &status.Report{Balancers: []status.Balancer{{Name: m2, Backends: []status.Backend{{Name: m1, State: state}, {Name: m3, State: "ejected"}}}}}
		if got := notUsedYet(r, m1); got != want {
			t.Errorf("%s: %v", state, got)
		}
	}
}
