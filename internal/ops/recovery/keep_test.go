package recovery

import (
	"fmt"
	"testing"

	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

func TestChoose(t *testing.T) {
	in := func(name, cluster, leader, diverged string) Master {
		return Master{Name: name, Answers: true, Leader: leader, DataStatus: etcddata.DataStatus{State: etcddata.DataIntact, MemberID: name, ClusterID: cluster, Diverged: diverged}}
	}
	split := []Master{in("m1", "b", "m1", ""), in("m2", "a", "m2", ""), in("m3", "a", "m2", "")}
	forked := []Master{in("m1", "a", "m1", ""), in("m2", "a", "m1", ""), in("m3", "a", "", "it has writes")}
	for name, tt := range map[string]struct {
		ms         []Master
		keep, want string
	}{
		"the majority":                  {split, "m3", "{[m2 m3] [m1] [] false}"},
		"the recovered master":          {split, "m1", "{[m1] [m2 m3] [] false}"},
		"those that went on":            {forked, "m1", "{[m1 m2] [m3] [] false}"},
		"the one with the lost writes":  {forked, "m3", "{[m3] [m1 m2] [] true}"},
		"but another cannot be told":    {[]Master{{Name: "m1"}, forked[1], forked[2]}, "m3", ""},
		"there is only one cluster":     {split[1:], "m2", ""},
		"the kept one has no quorum":    {[]Master{split[0], in("m2", "a", "", "")}, "m2", ""},
		"the kept one does not respond": {[]Master{split[0], {Name: "m2"}}, "m2", ""},
		"a typing error":                {split, "m4", ""},
	} {
		c, err := Choose(tt.ms, tt.keep)
		if got := fmt.Sprint(c); (err != nil) != (tt.want == "") || err == nil && got != tt.want {
			t.Errorf("%s: %s, %v; want %q", name, got, err, tt.want)
		}
	}
}

func TestAhead(t *testing.T) {
	at := func(name string, index uint64, diverged string) Master {
		return Master{Name: name, DataStatus: etcddata.DataStatus{ClusterID: "a", Term: 2, Index: index, Diverged: diverged}}
	}
	ms := []Master{at("m1", 90, ""), at("m2", 90, ""), at("m3", 5, ""), at("m4", 10, "it has writes"), at("m5", 20, "it has writes")}
	for keep, want := range map[string]string{"m3": "[]", "m4": "[m5]", "m5": "[]"} {
		if got := fmt.Sprint(Ahead(ms, keep)); got != want {
			t.Errorf("--keep %s: %s, want %s", keep, got, want)
		}
	}
}

func TestAMasterHasJoinedOnlyWithItsNewData(t *testing.T) {
	for _, c := range []struct {
		what           string
		state          etcddata.DataState
		member, leader string
		want           bool
	}{
		{"still the old member", etcddata.DataIntact, "old", "a", false},
		{"its disk was read before it started", etcddata.DataNone, "new", "a", false},
		{"without a leader", etcddata.DataIntact, "new", "", false},
		{"joined", etcddata.DataIntact, "new", "a", true},
	} {
		if m := (Master{Leader: c.leader, DataStatus: etcddata.DataStatus{State: c.state, MemberID: c.member}}); hasJoined(m, "old") != c.want {
			t.Errorf("%s: want %v", c.what, c.want)
		}
	}
}
