package etcdadmin

import (
	"fmt"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestVoters(t *testing.T) {
	elsewhere := MemberStatus{Endpoint: "https://10.0.9.3:2379", Error: "connection refused", Unlisted: true}
	nobody := MemberStatus{Endpoint: "https://10.0.0.1:2379", Error: "connection refused"}
	for _, tt := range []struct {
		name         string
		members      []MemberStatus
		healthy, all int
		quorum       bool
	}{
		{"all well", members("m1* m2 m3"), 3, 3, true},
		{"a master's new address is no fourth voter", append(members("m1* m2 m3!"), elsewhere), 2, 3, true},
		{"masters that have not joined are no voters", append(members("m1*"), elsewhere, elsewhere), 1, 1, true},
		{"a learner is none", members("m1* m2! m3?"), 1, 2, false},
		{"nobody answers", []MemberStatus{nobody, nobody, nobody}, 0, 3, false},
		{"nothing is known", nil, 0, 0, false},
	} {
		if healthy, all := Voters(tt.members); healthy != tt.healthy || all != tt.all || Quorum(tt.members) != tt.quorum {
			t.Errorf("%s: %d of %d, quorum %v; want %+v", tt.name, healthy, all, Quorum(tt.members), tt)
		}
	}
}

// With one of three voters down, etcd accepts what Guard allows, and refuses what Guard
// refuses.
func TestGuardSaysWhatEtcdSays(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 3, membertest.Calm)
	admin := New(Config{Endpoints: c.Endpoints()})
	add := Step{Kind: AddLearner, Peer: etcddata.Peer{Name: "m4", URL: "http://127.9.9.9:2380"}, Why: "test"}
	down := c.Members[2]
	down.Kill()
	var ms []MemberStatus
	look := func(what string, done func() bool) {
		t.Helper()
		testwait.For(t, what, membertest.Patience, func() (err error) {
			if ms, err = admin.Members(t.Context()); err == nil && !done() {
				err = fmt.Errorf("the members are %+v", ms)
			}
			return err
		})
	}
	look("a leader, and two of three", func() bool {
		_, err := leader(ms)
		healthy, all := Voters(ms)
		return err == nil && healthy == 2 && all == 3
	})
	dead := must.Get(Find(ms, down.Name))(t)
	// Ask etcd directly, without Guard.
	if err := admin.applyStep(t.Context(), ms, add); !sameError(err, rpctypes.ErrGRPCUnhealthy) {
		t.Fatalf("etcd says %v to a new member, want that the cluster is unhealthy", err)
	}
	if err := Guard(ms, add); err == nil {
		t.Error("Guard allows a new member that etcd refuses")
	}
	for _, s := range []Step{{Kind: Remove, ID: dead.IDText, Why: "test"}, add} {
		if _, err := admin.Do(membertest.Within(t), s); err != nil {
			t.Fatalf("%v: Guard should allow it, and etcd take it: %v", s, err)
		}
	}
}

// A master whose place a spare has taken stays out, whatever it was doing when it was lost.
func TestAReplacedMasterStaysOutside(t *testing.T) {
	c := &config.Cluster{}
	var ms []MemberStatus
	for i, name := range []string{"m1", "m2", "m3", "m4"} {
		m := config.Master{Name: name, Address: "10.0.0." + name[1:], Spare: name == "m4"}
		c.Masters = append(c.Masters, m)
		ms = append(ms, MemberStatus{Name: name, IDText: string(rune('a' + i)), PeerURLs: []string{m.EtcdPeerURL()}})
	}
	unstarted, stranger := ms[3], ms[3]
	unstarted.Name = ""
	stranger.Name, stranger.PeerURLs = "m9", nil
	for _, w := range []struct {
		what string
		ms   []MemberStatus
		want bool
	}{
		{"its member is still there", ms[:3], false},
		{"its place is free", []MemberStatus{ms[0], ms[2]}, false},
		{"the spare has it", []MemberStatus{ms[0], ms[2], ms[3]}, true},
		{"the spare is about to start", []MemberStatus{ms[0], ms[2], unstarted}, true},
		{"a stranger has none", []MemberStatus{ms[0], ms[2], stranger}, false},
		{"the cluster was recovered from one", ms[:1], false},
	} {
		if got := Replaced(w.ms, c, "m2"); got != w.want {
			t.Errorf("%s: replaced: %v", w.what, got)
		}
	}
	c.Masters = c.Masters[:3]
	if Replaced([]MemberStatus{ms[0], ms[2], ms[0]}, c, "m2") {
		t.Error("without spares nobody is replaced")
	}
}
