package status

import (
	"testing"
	"time"
)

// A singleton whose lock is held and renewed is not healthy if it exits at every start.
func TestASingletonThatKeepsFailing(t *testing.T) {
	for name, c := range map[string]struct {
		on   int
		held time.Duration
		want Verdict
	}{
		"on its holder":            {0, time.Hour, Degraded},
		"it was just handed over":  {1, time.Second, Degraded},
		"it runs on the next host": {1, provenAfter, Healthy},
	} {
		r := healthy(3)
		s, m := &r.Singletons[0], &r.Masters[c.on]
		s.Holder, s.Since = r.Masters[0].Name, now.Add(-c.held)
		m.Processes = append(m.Processes, Process{Name: "podmaster@" + s.Name, Active: "active", Status: "holding, token 7" + KeepsFailing})
		if Judge(r); r.Verdict != c.want {
			t.Errorf("%s: %s, %+v", name, r.Verdict, r.Reasons)
		}
	}
}
