package recovery

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// voters are the ids of m1 to m5.
var voters = []string{"a1", "a2", "a3", "a4", "a5"}

// holding returns a master of a cluster with n members whose log ends at the given entry.
func holding(name string, n int, term, index uint64) Master {
	return Master{Name: name, Answers: true, DataStatus: etcddata.DataStatus{
		State: etcddata.DataIntact, MemberID: "a" + name[1:], ClusterID: "c1", Term: term, Index: index, Voters: voters[:n],
	}}
}

func silent(name string) Master { return Master{Name: name, Error: "connection refused"} }

func empty(name string) Master {
	return Master{Name: name, Answers: true, DataStatus: etcddata.DataStatus{State: etcddata.DataLost, MemberID: "a" + name[1:], ClusterID: "c1"}}
}

func spare(name string) Master {
	return Master{Name: name, Answers: true, Spare: true, DataStatus: etcddata.DataStatus{State: etcddata.DataNone}}
}

func of(m Master, cluster string, ancestors ...string) Master {
	m.ClusterID, m.Ancestors = cluster, ancestors
	return m
}

func follows(m Master, leader string) Master {
	m.Leader = leader
	return m
}

// unread returns a master whose member answers, but whose agent does not.
func unread(name string) Master {
	return Master{Name: name, Answers: true, Error: "connection refused", DataStatus: etcddata.DataStatus{
		State: etcddata.DataIntact, MemberID: "a" + name[1:], ClusterID: "c1", Committed: 40,
	}}
}

func damaged(m Master) Master {
	m.State = etcddata.DataDamaged
	return m
}

// assessment is a situation and the expected decision: a master, or parts of the refusal and its
// hint.
type assessment struct {
	name     string
	masters  []Master
	lost     string
	newest   string
	err, try string
}

var assessments = []assessment{
	{name: "two of three say that their data are lost", masters: []Master{empty("m1"), empty("m2"), holding("m3", 3, 4, 90)}, newest: "m3"},
	{name: "two of three are gone, the user says", masters: []Master{silent("m1"), silent("m2"), holding("m3", 3, 4, 90)}, lost: "m1,m2", newest: "m3"},
	{name: "two of three may come back", masters: []Master{silent("m1"), silent("m2"), holding("m3", 3, 4, 90)}, err: "m1, m2 may come back", try: "--lost m1,m2"},
	{name: "one of them is enough", masters: []Master{silent("m1"), silent("m2"), holding("m3", 3, 4, 90)}, lost: "m1", err: "m2 may come back", try: "--lost m1,m2"},
	{name: "one lost its data, the other may come back", masters: []Master{empty("m1"), silent("m2"), holding("m3", 3, 4, 90)}, err: "m2 may come back", try: "--lost m2"},
	{name: "a quorum of data, and nobody runs", masters: []Master{silent("m1"), holding("m2", 3, 4, 90), holding("m3", 3, 4, 91)}, lost: "m1", err: "2 of 3 voters are a quorum", try: "start"},
	{name: "somebody leads", masters: []Master{empty("m1"), empty("m2"), follows(holding("m3", 3, 4, 90), "a3")}, err: "follows a leader", try: "hactl status"},
	{name: "a later term beats a longer log", masters: []Master{empty("m1"), empty("m2"), empty("m3"), holding("m4", 5, 4, 99), holding("m5", 5, 5, 60)}, newest: "m5"},
	{name: "of one term the longer log", masters: []Master{empty("m1"), empty("m2"), empty("m3"), holding("m4", 5, 5, 99), holding("m5", 5, 5, 60)}, newest: "m4"},
	{name: "somebody silent may have newer data", masters: []Master{empty("m1"), empty("m2"), empty("m3"), silent("m4"), holding("m5", 5, 4, 90)}, err: "m4 may have newer data than m5", try: "--lost m4"},
	{name: "two of them", masters: []Master{silent("m1"), silent("m2"), silent("m3"), silent("m4"), holding("m5", 5, 4, 90)}, lost: "m1,m2,m3", err: "m4 may have newer data", try: "--lost m1,m2,m3,m4"},
	{name: "it is gone, the user says", masters: []Master{empty("m1"), empty("m2"), empty("m3"), silent("m4"), holding("m5", 5, 4, 90)}, lost: "m4", newest: "m5"},
	{name: "who is silent may have taken a lost one's place", masters: []Master{empty("m1"), empty("m2"), holding("m3", 3, 4, 90), silent("m4")}, err: "m4 may come back", try: "--lost m4"},
	{name: "it has not, the user says", masters: []Master{empty("m1"), empty("m2"), holding("m3", 3, 4, 90), silent("m4")}, lost: "m4", newest: "m3"},
	{name: "a spare has nothing to lose", masters: []Master{holding("m1", 3, 4, 90), silent("m2"), silent("m3"), spare("m4")}, lost: "m2,m3", newest: "m1"},
	{name: "it is no master that is awaited", masters: []Master{holding("m1", 3, 4, 90), silent("m2"), silent("m3"), spare("m4")}, err: "m2, m3 may come back", try: "--lost m2,m3"},
	{name: "it may be named", masters: []Master{holding("m1", 3, 4, 90), silent("m2"), silent("m3"), spare("m4")}, lost: "m2,m3,m4", newest: "m1"},
	// The others may have replaced m1 and continued, and only m1 does not know.
	{name: "a silent spare may have taken a place", masters: []Master{holding("m1", 3, 4, 90), silent("m2"), silent("m3"), silent("m4")}, lost: "m2,m3", err: "m4 may come back", try: "--lost m2,m3,m4"},
	{name: "how far somebody's data go is not known", masters: []Master{empty("m1"), empty("m2"), empty("m3"), unread("m4"), holding("m5", 5, 4, 90)}, err: "m4 has data", try: "on m4: systemctl restart hactl-agent"},
	{name: "who is said to be lost answers", masters: []Master{empty("m1"), empty("m2"), empty("m3"), holding("m4", 5, 5, 99), holding("m5", 5, 5, 60)}, lost: "m4", err: "m4 answers and has its data", try: "without --lost m4"},
	{name: "a master of before the last recovery", masters: []Master{of(holding("m1", 3, 9, 5000), "c1"), empty("m2"), of(holding("m3", 3, 2, 70), "c2", "c1")}, newest: "m3"},
	{name: "two clusters that know nothing of each other", masters: []Master{of(holding("m1", 3, 9, 5000), "c1"), empty("m2"), of(holding("m3", 3, 2, 70), "c2")}, err: "two clusters", try: "--lost"},
	{name: "damaged data are none", masters: []Master{empty("m1"), damaged(holding("m2", 3, 9, 99)), holding("m3", 3, 4, 90)}, newest: "m3"},
	{name: "nobody has anything", masters: []Master{empty("m1"), silent("m2"), empty("m3")}, lost: "m2", err: "no master that answers has any data", try: "hactl restore"},
	{name: "no such master", masters: []Master{silent("m1"), silent("m2"), holding("m3", 3, 4, 90)}, lost: "m9", err: "no such master", try: "m1, m2, m3"},
	{name: "the only master", masters: []Master{holding("m1", 1, 4, 90)}, err: "1 of 1 voters are a quorum", try: "start"},
}

func TestAssess(t *testing.T) {
	for _, c := range assessments {
		if why := c.differs(func(*assessment) {}); why != "" {
			t.Errorf("%s: %s", c.name, why)
		}
	}
}

// Each of mistakes breaks one rule by changing what is known about the masters.
var mistakes = map[string]func(*assessment){
	"nobody is awaited": func(c *assessment) {
		for _, m := range c.masters {
			if !m.Answers {
				c.lost += "," + m.Name
			}
		}
	},
	"a leader is ignored": each(func(m *Master) { m.Leader = "" }),
	"who is said to be lost is": func(c *assessment) {
		for i, m := range c.masters {
			c.masters[i].Answers = m.Answers && !strings.Contains(c.lost, m.Name)
		}
	},
	"the index alone decides":              each(func(m *Master) { m.Term = 0 }),
	"data of any cluster count":            each(func(m *Master) { m.Ancestors = nil }),
	"who is silent cannot have newer data": each(func(m *Master) { m.Spare = m.Spare || !m.Answers }),
	"a member tells all that it has":       each(func(m *Master) { m.Error = "" }),
}

func each(change func(*Master)) func(*assessment) {
	return func(c *assessment) {
		for i := range c.masters {
			change(&c.masters[i])
		}
	}
}

// At least one case must detect each of them.
func TestAssessMutants(t *testing.T) {
	for what, mistake := range mistakes {
		if !slices.ContainsFunc(assessments, func(c assessment) bool { return c.differs(mistake) != "" }) {
			t.Errorf("no case notices when %s", what)
		}
	}
}

// differs returns how a mistake changes a decision, or an empty string.
func (c assessment) differs(mistake func(*assessment)) string {
	c.masters = slices.Clone(c.masters)
	mistake(&c)
	lost := strings.FieldsFunc(c.lost, func(r rune) bool { return r == ',' })
	f, err := Assess(c.masters, lost, layout.Commands{})
	hint := exitcode.HintOf(err)
	switch {
	case c.err == "" && (err != nil || f.Newest != c.newest):
		return fmt.Sprintf("got %s, %v (%s); want %s", f.Newest, err, hint, c.newest)
	case c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err) || !strings.Contains(hint, c.try)):
		return fmt.Sprintf("got %v (%s); want %q, and to try %q", err, hint, c.err, c.try)
	}
	return ""
}

// A leader that has just lost the others still leads for a moment, and is asked again.
func TestALeaderWithoutFollowers(t *testing.T) {
	whole := etcddata.DataStatus{State: etcddata.DataIntact}
	lost := etcddata.DataStatus{State: etcddata.DataLost}
	for name, c := range map[string]struct {
		ms   []Master
		want bool
	}{
		"the others' data are gone":  {[]Master{{Answers: true, DataStatus: whole, Leader: "m1"}, {Answers: true, DataStatus: lost}, {Answers: true, DataStatus: lost}}, true},
		"the others do not answer":   {[]Master{{Answers: true, DataStatus: whole, Leader: "m1"}, {}, {}}, true},
		"one of the others is there": {[]Master{{Answers: true, DataStatus: whole, Leader: "m1"}, {Answers: true, DataStatus: whole}, {}}, false},
		"a spare is no voter":        {[]Master{{Answers: true, DataStatus: whole, Leader: "m1"}, {Answers: true, DataStatus: whole}, {}, {Answers: true, Spare: true}}, false},
		"nobody leads":               {[]Master{{Answers: true, DataStatus: whole}, {}, {}}, false},
	} {
		if got := leadsWithoutQuorum(c.ms); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// systemd does not run the masters of hactl dev.
func TestRecoverHintsForDev(t *testing.T) {
	whole := etcddata.DataStatus{State: etcddata.DataIntact}
	ms := []Master{{Name: "m1", Answers: true, DataStatus: whole}, {Name: "m2", Answers: true, DataStatus: whole}, {Name: "m3"}}
	for dir, want := range map[string]string{
		"":   "start etcd on each of them: systemctl start hactl-etcd; hactl status",
		"/d": "start etcd on each of them: hactl dev start MASTER --dir /d; hactl dev status --dir /d",
	} {
		var got *exitcode.Error
		if _, err := Assess(ms, nil, layout.Commands{DevDir: dir}); !errors.As(err, &got) || got.Hint != want || got.Code != exitcode.Refused {
			t.Errorf("%q: %+v, want %q", dir, got, want)
		}
	}
}
