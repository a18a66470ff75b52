package status

import (
	"fmt"
	"slices"
)

// Spare is what a spare reports about itself.
type Spare struct {
	// Why it could not replace a master now; empty: it could.
	Why string `json:"why,omitempty"`
	// Lost is the master whose member slot is free or will be; empty: none is missing.
	Lost    string  `json:"lost,omitempty"`
	LostFor Seconds `json:"lostForSeconds,omitempty"` // as reported by every voter
	After   Seconds `json:"afterSeconds,omitempty"`   // when the spare replaces it automatically; 0: never
	Against string  `json:"against,omitempty"`        // why it does not, although that time has passed
	Takes   bool    `json:"takes,omitempty"`          // it is doing so now
}

// spares reports the state of machines that have no member because all member slots are taken.
func (j *judge) spares() {
	for _, m := range j.r.Masters {
		s := standsBy(&m)
		if s == nil {
			continue
		}
		j.lost[m.Name] = true // it serves nothing, as intended
		if s.Why != "" {
			j.add(Warning, CodeSpareNotReady, m.Name, "", "%s is a spare, but could not replace a master now: %s", m.Name, s.Why)
		}
		byHand := fmt.Sprintf("if %s is permanently lost, %s", s.Lost, j.hint.hactl(m.Name, "join --in-place-of "+s.Lost))
		switch lost := age(s.LostFor.Duration()); {
		case s.Lost == "":
		case s.Takes:
			j.add(Warning, CodeSpareTakesOver, m.Name, j.hint.anywhere("events --unit hactl-etcd"), "%s is replacing %s, which is lost", m.Name, s.Lost)
		case s.Against != "":
			j.add(Warning, CodeSpareHeld, m.Name, byHand, "%s has been lost for %s, but %s does not replace it: %s", s.Lost, lost, m.Name, s.Against)
		case s.After > 0:
			j.add(Warning, CodeSpareTakesOver, m.Name, byHand, "%s has been lost for %s; after %s, %s will replace it", s.Lost, lost, age(s.After.Duration()), m.Name)
		case s.Why == "":
			j.add(Warning, CodeSpareTakesOver, m.Name, byHand, "%s does not respond, and %s is ready to replace it", s.Lost, m.Name)
		}
	}
}

// standsBy returns what the master reports as a spare; nil: it is not one.
func standsBy(m *Master) *Spare {
	if m.OwnEtcd == nil {
		return nil
	}
	return m.OwnEtcd.Spare
}

// IsSpare reports whether the machine is a spare according to itself: it runs neither an etcd
// member nor an API server.
func (r *Report) IsSpare(master string) bool {
	return slices.ContainsFunc(r.Masters, func(m Master) bool { return m.Name == master && standsBy(&m) != nil })
}

// isSurplus reports whether the machine called name has no member and needs none, because all member slots
// are taken.
func (j *judge) isSurplus(name string) bool {
	places, members := 0, 0
	for _, m := range j.r.Masters {
		if !m.Spare {
			places++
		}
		if j.r.isMember(m.Name) {
			members++
		}
	}
	return places < len(j.r.Masters) && members >= places && j.r.isMaster(name) && j.outside(name)
}
