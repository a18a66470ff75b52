package status

import (
	"strings"
	"time"
)

// KeepsFailing ends the status line of a podmaster whose work exits at every start.
const KeepsFailing = ", keeps failing"

// provenAfter is how long a new holder must run a singleton that kept failing on another master.
const provenAfter = 15 * time.Second

// failsOn returns the master on which s keeps failing: the holder, or one that has just handed it
// over. Empty: none.
func (j *judge) failsOn(s *Singleton) (master string) {
	for _, m := range j.r.Masters {
		for _, p := range m.Processes {
			switch {
			case p.Name != "podmaster@"+s.Name || !strings.HasSuffix(p.Status, KeepsFailing):
			case m.Name == s.Holder:
				return m.Name
			case j.r.Time.Sub(s.Since) < provenAfter:
				master = m.Name
			}
		}
	}
	return master
}
