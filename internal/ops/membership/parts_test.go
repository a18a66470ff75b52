package membership

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/local"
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
	own := local.State{HasIntent: true, Intent: etcddata.Intent{MemberID: "b", ClusterID: "c1"}}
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
