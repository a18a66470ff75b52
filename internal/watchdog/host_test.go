package watchdog

import (
	"testing"
	"time"
)

func TestMark(t *testing.T) {
	vital := map[string]bool{"kube-apiserver": true, "hactl-etcd": true}
	unit := func(name string, k Kind, r Reason) TargetStatus {
		return TargetStatus{Unit: name, Action: Action{k, r, ""}}
	}
	fine := unit("hactl-etcd", None, Healthy)
	for name, c := range map[string]struct {
		look TargetStatus
		want bool
	}{
		"budget spent":           {unit("kube-apiserver", Hold, BudgetUsed), true},
		"supervisor silent":      {unit("kube-apiserver", Hold, Blind), true},
		"ends again and again":   {unit("kube-apiserver", Hold, Crashing), true},
		"a sick dependency":      {unit("kube-apiserver", Hold, Dependency), false},
		"paused":                 {unit("kube-apiserver", Hold, Paused), false},
		"not permitted":          {unit("kube-apiserver", Hold, Refused), false},
		"backing off":            {unit("kube-apiserver", Hold, BackingOff), false},
		"stopped on purpose":     {unit("kube-apiserver", None, NotRunning), false},
		"not vital, past budget": {unit("podmaster@x", Hold, BudgetUsed), false},
	} {
		var m Mark
		for i := range 121 {
			now := noon.Add(time.Duration(i) * time.Second)
			c.look.Ended = now
			m = m.Next(MarkPolicy{}, vital, []TargetStatus{c.look, fine}, now)
			if m.On && i < 120 {
				t.Errorf("%s: marked after %d s already", name, i)
				break
			}
		}
		if m.On != c.want {
			t.Errorf("%s: marked is %v after 2 minutes, want %v", name, m.On, c.want)
		}
	}
}

func TestMarkGoesOnlyWhenAllIsWellForAWhile(t *testing.T) {
	vital := map[string]bool{"a": true, "b": true}
	look := func(a, b Action) []TargetStatus {
		return []TargetStatus{{Unit: "a", Action: a}, {Unit: "b", Action: b}}
	}
	ill, well, doubt := Action{Hold, BudgetUsed, ""}, Action{None, Healthy, ""}, Action{None, Doubt, ""}
	p := MarkPolicy{After: 10 * time.Second, Until: 10 * time.Second}
	now, m := noon, Mark{}
	for s, step := range []struct {
		seconds int
		a, b    Action
		on      bool
	}{
		{9, ill, well, false}, {1, well, well, false}, {10, ill, well, false}, {2, ill, well, true}, // after a break the time counts from zero
		{30, ill, well, true}, {9, well, well, true}, {1, well, doubt, true}, {10, well, well, true}, {2, well, well, false},
	} {
		for range step.seconds {
			m = m.Next(p, vital, look(step.a, step.b), now)
			now = now.Add(time.Second)
		}
		if m.On != step.on {
			t.Errorf("step %d: on is %v, want %v (%+v)", s, m.On, step.on, m)
		}
	}
	if m.Reason != "" || !m.Since.IsZero() {
		t.Errorf("a mark that went leaves %+v", m)
	}
}

// markedAt returns the second at which a host is marked whose unit ends every so many seconds,
// until its disk is freed; -1: never. see is how the mark's rule sees the unit.
func markedAt(every, freed int, see func(*TargetStatus, time.Time)) int {
	p := Policy{}.withDefaults()
	var (
		h History
		m Mark
	)
	for s := range 600 {
		now, ends := noon.Add(time.Duration(s)*time.Second), min(s, freed)/every
		h = h.Observe(p, p.Grace, Observation{At: now, PID: 10 + ends, Again: ends})
		u := TargetStatus{Unit: "etcd", Action: Decide(p, h, now), Ended: h.lastEnd()}
		see(&u, now)
		if m = m.Next(MarkPolicy{}, map[string]bool{"etcd": true}, []TargetStatus{u}, now); m.On {
			return s
		}
	}
	return -1
}

func TestOnlyACrashLoopThatGoesOnMarksAHost(t *testing.T) {
	asItIs := func(*TargetStatus, time.Time) {}
	for _, c := range []struct{ every, freed, want int }{
		{1, 70, -1}, {1, 100, -1}, {1, 124, -1}, {1, 125, 125},
		{50, 600, 400}, // it answers between its ends
	} {
		if got := markedAt(c.every, c.freed, asItIs); got != c.want {
			t.Errorf("ends every %d s until %d s: marked at %d, want %d", c.every, c.freed, got, c.want)
		}
	}
	if markedAt(1, 100, func(u *TargetStatus, now time.Time) { u.Ended = now }) < 0 {
		t.Error("the mutant that takes the report of a crash loop for a failure is not caught")
	}
}
