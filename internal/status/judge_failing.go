package status

import (
	"fmt"
	"strings"
	"time"
)

// KeepsFailing ends the status line of a podmaster whose work exits at every start.
const KeepsFailing = ", keeps failing"

// TooSlow is in the status line of a podmaster whose work was killed again and again on an overloaded machine.
const TooSlow = ", too slow"

// tooSlow names the masters that are too slow for the lease of s, and a ttl that should help.
func (j *judge) tooSlow(s *Singleton) {
	var slow []string
	for _, m := range j.r.Masters {
		for _, p := range m.Processes {
			if p.Name == "podmaster@"+s.Name && strings.Contains(p.Status, TooSlow) {
				slow = append(slow, m.Name)
			}
		}
	}
	if len(slow) > 0 {
		ttl := max(15*time.Second, 2*s.TTL.Duration())
		j.add(Warning, CodeSingletonTooSlow, s.Name, fmt.Sprintf("free some CPU time there, or set ttl: %v for %s under singletons in cluster.yaml", ttl, s.Name),
			"%s is killed again and again on %s, where the CPUs are too overloaded to renew its lease or to probe it in time", s.Name, strings.Join(slow, " and "))
	}
}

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
