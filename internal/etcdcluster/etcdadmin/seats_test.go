package etcdadmin

import (
	"testing"

	"github.com/hactl/hactl/internal/config"
)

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
