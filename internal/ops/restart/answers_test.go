package restart

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// An answer says who may take down the first master's component in one situation.
type answer struct {
	// masters has a character for each configured master: + up, - down, ~ reachable without a leader,
	// L a healthy learner, l a learner that is down, and . no member at all.
	masters string
	reads   bool   // a linearizable read works
	may     string // the callers that may
}

var callers = []struct {
	name      string
	urgency   Urgency
	needsLock bool // it waits while etcd has no quorum
}{{"hung", Hung, false}, {"leak", Optional, true}, {"rotation", Planned, true}, {"bootstrap", Planned, false}, {"upgrade", Upgrade, false}}

var etcdAnswers = []answer{
	{"+++", true, "hung leak rotation bootstrap upgrade"},
	{"-++", true, "hung leak rotation bootstrap"},
	{"++-", true, ""},
	{"++++-", true, "hung leak rotation bootstrap"},
	{"+++--", true, ""},
	{"+++-", true, ""},
	{"+", true, "rotation bootstrap upgrade"},
	{"++", true, "rotation bootstrap upgrade"},
	{"-", false, "hung bootstrap"},
	{"~-", false, "hung bootstrap"},
	{"~--", false, "hung bootstrap"},
	{"+++", false, "hung bootstrap"},
	{"+..", true, "rotation bootstrap upgrade"},
	{"++.", true, "rotation bootstrap upgrade"},
	{"++l", true, "rotation bootstrap"},
	{"+L.", true, "rotation bootstrap"},
	{"++L", true, ""},
	{"-+-", true, ""},
	{"++-", false, "hung"},
	{"++~", true, ""},
}

// Here all members are healthy, and the characters are API servers.
var apiServerAnswers = []answer{
	{"+++", true, "hung leak rotation bootstrap upgrade"},
	{"++-", true, "hung leak rotation bootstrap"},
	{"-+-", true, "hung leak rotation bootstrap"},
	{"+--", true, "hung"},
	{"---", true, "hung bootstrap"},
	{"+", true, "hung rotation bootstrap upgrade"},
	{"++", true, "hung leak rotation bootstrap upgrade"},
	{"+-", true, "hung"},
	{"+..", true, "hung rotation bootstrap"},
}

func (a answer) view(part Part) View {
	v := View{Quorum: a.reads}
	for i, c := range a.masters {
		it := Instance{Name: fmt.Sprint("m", i+1), Own: i == 0, Up: c == '+' || c == 'L', Learner: c == 'L' || c == 'l', NoMember: c == '.'}
		if part == APIServer {
			v.APIServers = append(v.APIServers, it)
			it.Up = true
		}
		if c != '.' {
			v.Members = append(v.Members, it)
		}
	}
	return v
}

type rule func(View, Part, Urgency) error

// allowed returns the callers that the rule lets take the part down, with that master in maintenance, if any.
func (a answer) allowed(may rule, part Part, maintenance string) string {
	var names []string
	for _, c := range callers {
		v := a.view(part)
		v.Maintenance = maintenance
		if c.name == "rotation" && part == APIServer {
			v.APIServers[0].Up = true // as Probes assume
		}
		if (a.reads || !c.needsLock) && may(v, part, c.urgency) == nil {
			names = append(names, c.name)
		}
	}
	return strings.Join(names, " ")
}

// wrongAnswers lists the rows of the tables with which a rule disagrees.
func wrongAnswers(may rule) (wrong []string) {
	for part, table := range map[Part][]answer{Etcd: etcdAnswers, APIServer: apiServerAnswers} {
		for _, a := range table {
			if got := a.allowed(may, part, ""); got != a.may {
				wrong = append(wrong, fmt.Sprintf("part %d, %+v: got %q", part, a, got))
			}
		}
	}
	return wrong
}

func TestAnswers(t *testing.T) {
	for _, wrong := range wrongAnswers(May) {
		t.Error(wrong)
	}
}

// seeing is a mutant that misjudges each member and API server.
func seeing(change func(*Instance)) rule {
	return func(v View, part Part, urgency Urgency) error {
		for _, all := range [][]Instance{v.Members, v.APIServers} {
			for i := range all {
				change(&all[i])
			}
		}
		return May(v, part, urgency)
	}
}

// taking is a mutant that takes one urgency for another.
func taking(one, another Urgency) rule {
	return func(v View, part Part, urgency Urgency) error {
		if urgency == one {
			urgency = another
		}
		return May(v, part, urgency)
	}
}

func TestMutantsAreCaught(t *testing.T) {
	for name, mutant := range map[string]rule{
		"what is down is up":                seeing(func(i *Instance) { i.Up = true }),
		"our own counts among the others":   seeing(func(i *Instance) { i.Own = false }),
		"our own is always down":            seeing(func(i *Instance) { i.Up = i.Up && !i.Own }),
		"a learner votes":                   seeing(func(i *Instance) { i.Learner = false }),
		"a learner is not worth a wait":     seeing(func(i *Instance) { i.Up = i.Up && !i.Learner }),
		"no API server is worth a wait":     seeing(func(i *Instance) { i.NoMember = true }),
		"a lost master is waited for":       seeing(func(i *Instance) { i.NoMember = false }),
		"a leak is worth an outage":         taking(Optional, Planned),
		"a hang is worth an outage":         taking(Hung, Planned),
		"a planned restart cannot wait":     taking(Planned, Hung),
		"a small cluster is never serviced": taking(Planned, Optional),
		"an upgrade needs only a quorum":    taking(Upgrade, Planned),
		"there is never a quorum to lose": func(v View, part Part, urgency Urgency) error {
			v.Quorum = urgency == Upgrade && v.Quorum
			return May(v, part, urgency)
		},
		"only voters that are up count": func(v View, part Part, urgency Urgency) error {
			if urgency != Upgrade {
				v.Members = slices.DeleteFunc(v.Members, func(m Instance) bool { return !m.Up })
			}
			return May(v, part, urgency)
		},
	} {
		if len(wrongAnswers(mutant)) == 0 {
			t.Errorf("the mutant %q is not caught", name)
		}
	}
}
