package node

import (
	"testing"
	"time"

	"github.com/hactl/hactl/internal/volumes"
)

func TestANodeOnlyCopiesWhatIsItsOwn(t *testing.T) {
	j := &job{Entry: volumes.Entry{Name: "a", Copy: true}, Backup: volumes.Backup{Every: time.Hour}}
	for name, c := range map[string]struct {
		change      func(*agent)
		due, wanted bool
	}{
		"as usual":       {func(*agent) {}, true, true},
		"moved away":     {func(a *agent) { a.spec.Volumes = nil }, false, false},
		"cut off":        {func(a *agent) { a.confirmed = time.Time{} }, true, false},
		"missing":        {func(a *agent) { a.report = survey(a.spec, a.report, diskOf, time.Now()) }, false, true},
		"just failed":    {func(a *agent) { a.failed = map[string]time.Time{"a": time.Now()} }, false, true},
		"without access": {func(a *agent) { a.spec.Backup = nil }, false, false},
	} {
		a := &agent{spec: volumes.Spec{Volumes: []volumes.Entry{j.Entry}, Backup: &j.Backup}, confirmed: time.Now().Add(time.Hour)}
		c.change(a)
		if _, due := a.due(time.Now()); due != c.due || a.wanted(j) != c.wanted {
			t.Errorf("%s: due %v, wanted %v", name, due, a.wanted(j))
		}
	}
}
