package restart

import (
	"strings"
	"testing"
)

// An answer says who may take down the first master's component in one situation.
type answer struct {
	// masters has a character for each configured master: + up, - down, ~ reachable without a leader,
	// L a healthy learner, l a learner that is down, and . no member at all.
	masters string
	seats   int    // how many voters the configuration wants
	reads   bool   // a linearizable read works
	may     string // the callers that may
}

var callers = []string{"hung", "leak", "rotation", "bootstrap", "upgrade"}

var etcdAnswers = []answer{
	{"+++", 3, true, "hung leak rotation bootstrap upgrade"},
	{"-++", 3, true, "hung leak rotation bootstrap"},
	{"++-", 3, true, ""},
	{"++++-", 5, true, "hung leak rotation bootstrap"},
	{"+++--", 5, true, ""},
	{"+++-", 4, true, ""},
	{"+", 1, true, "rotation bootstrap upgrade"},
	{"++", 2, true, "rotation bootstrap upgrade"},
	{"-", 1, false, "hung bootstrap"},
	{"~-", 2, false, "hung bootstrap"},
	{"~--", 3, false, "hung bootstrap"},
	{"+++", 3, false, "hung bootstrap"},
	{"+..", 3, true, "bootstrap upgrade"},
	{"++.", 3, true, "bootstrap upgrade"},
	{"++l", 3, true, "bootstrap"},
	{"+L.", 3, true, "bootstrap"},
	{"++L", 3, true, "bootstrap"},
	{"++-", 2, true, "rotation"},
	{"-+-", 3, true, "bootstrap"},
	{"++-", 3, false, "hung bootstrap"},
	{"++~", 3, true, "upgrade"},
}

// Here all members are healthy, and the characters are API servers.
var apiServerAnswers = []answer{
	{"+++", 3, true, "hung leak rotation bootstrap upgrade"},
	{"++-", 3, true, "hung leak rotation bootstrap"},
	{"-+-", 3, true, "hung leak rotation bootstrap"},
	{"+--", 3, true, "hung"},
	{"---", 3, true, "hung bootstrap"},
	{"+", 1, true, "hung rotation bootstrap upgrade"},
	{"++", 2, true, "hung leak rotation bootstrap upgrade"},
	{"+-", 2, true, "hung"},
	{"+..", 3, true, "hung bootstrap"},
}

func TestAnswers(t *testing.T) {
	for i, table := range [][]answer{etcdAnswers, apiServerAnswers} {
		for _, a := range table {
			var may []string
			for _, caller := range callers {
				if []func(answer, string) bool{etcdToday, apiServerToday}[i](a, caller) {
					may = append(may, caller)
				}
			}
			if got := strings.Join(may, " "); got != a.may {
				t.Errorf("%+v: got %q", a, got)
			}
		}
	}
}

func count(s, of string) (n int) {
	for _, c := range of {
		n += strings.Count(s, string(c))
	}
	return n
}

// etcdToday transcribes agent/needed.go, agent/restart.go, bootstrap/turn.go and rollout/obstacles.go.
func etcdToday(a answer, caller string) bool {
	others := a.masters[1:]
	spared := count(others, "+") > count(a.masters, "+-~")/2
	switch caller {
	case "hung":
		return spared || !a.reads
	case "leak":
		return a.reads && spared
	case "rotation":
		return a.reads && (a.seats <= 2 || spared)
	case "bootstrap":
		return !a.reads || a.masters[0] != '+' || count(others, "-~") == 0 || spared
	}
	return a.reads && count(a.masters, "-Ll") == 0
}

func apiServerToday(a answer, caller string) bool {
	other := count(a.masters[1:], "+") > 0
	switch caller {
	case "hung":
		return true
	case "leak":
		return other
	case "rotation":
		return a.seats == 1 || other
	case "bootstrap":
		return other || a.masters[0] != '+' || count(a.masters, "+-") == 1
	}
	return count(a.masters, "-.") == 0
}
