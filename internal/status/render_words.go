package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Tone is the meaning of a cell, for output in colour.
type Tone string

// The tones, from good to unknown.
const (
	ToneGood    Tone = "good"
	ToneWarning Tone = "odd" // works, or will, but not as it should
	ToneBad     Tone = "bad"
	ToneUnknown Tone = "unknown" // nobody reported it
)

// Cell is the table's text for one part of a master.
type Cell struct {
	Part  string // the column's name: "etcd", "API server", …
	Word  string
	Share *Share // of the balancer's API servers, or of the processes; nil: unknown
	Tone  Tone
}

// Share says how many of some things work.
type Share struct{ N, Of int }

func (c Cell) text() string {
	if c.Share == nil {
		return c.Word
	}
	return strings.TrimSpace(fmt.Sprintf("%s %d/%d", c.Word, c.Share.N, c.Share.Of))
}

// Cells returns the columns of a master's row, from etcd to certificates.
func Cells(r *Report, m *Master) []Cell {
	cells := []Cell{
		etcdWord(r, m.Name), apiServerWord(r, m.Name), balancerWord(r, m.Name), agentWord(m), processesWord(m), certificatesWord(r, m),
	}
	for i, part := range cellParts {
		cells[i].Part = part
	}
	return cells
}

var cellParts = []string{"etcd", "API server", "balancer", "agent", "processes", "certificates"}

func good(word string) Cell { return Cell{Word: word, Tone: ToneGood} }
func odd(word string) Cell  { return Cell{Word: word, Tone: ToneWarning} }
func bad(word string) Cell  { return Cell{Word: word, Tone: ToneBad} }

var (
	unclear   = Cell{Word: "unknown", Tone: ToneUnknown}
	notNeeded = good("-") // on a spare
)

// share is good if all are there.
func share(word string, n, of int) Cell {
	c := Cell{Word: word, Share: &Share{n, of}, Tone: ToneGood}
	switch {
	case n == 0 && of > 0:
		c.Tone = ToneBad
	case n < of:
		c.Tone = ToneWarning
	}
	return c
}

func etcdWord(r *Report, master string) Cell {
	if slices.ContainsFunc(r.Masters, func(m Master) bool { return m.Name == master && m.Outside != "" }) {
		return bad("no member")
	}
	if r.IsSpare(master) {
		return good("spare")
	}
	i := slices.IndexFunc(r.Etcd.Members, func(m Member) bool { return m.Name == master })
	switch {
	case i < 0 && r.Etcd.Membership == Yes:
		return bad("missing")
	case i < 0:
		return unclear
	}
	m := &r.Etcd.Members[i]
	switch {
	case !m.Reachable:
		return bad("no answer")
	case len(m.Alarms) > 0:
		return bad(strings.Join(m.Alarms, ","))
	case m.Leader == "":
		return bad("no leader")
	case r.Etcd.Quorum == No:
		return bad("no quorum") // it has not noticed yet
	case m.Role == "":
		return unclear
	case m.Role == RoleLearner:
		return odd(m.Role)
	default:
		return good(m.Role)
	}
}

func apiServerWord(r *Report, master string) Cell {
	if r.IsSpare(master) {
		return notNeeded
	}
	i := slices.IndexFunc(r.APIServers, func(a APIServer) bool { return a.Master == master })
	if i < 0 {
		return unclear
	}
	switch a := &r.APIServers[i]; {
	case a.Ready == Yes:
		return good("ready")
	case r.Withdrawn(master):
		return odd("maintenance")
	case a.Ready != No:
		return unclear
	case a.Live == Yes:
		return odd("not ready")
	case a.Latency > 0:
		return bad("sick")
	default:
		return bad("no answer")
	}
}

func balancerWord(r *Report, master string) Cell {
	if r.IsSpare(master) {
		return notNeeded
	}
	i := slices.IndexFunc(r.Balancers, func(b Balancer) bool { return b.Name == master })
	if i < 0 {
		return unclear
	}
	b := &r.Balancers[i]
	c := servingCell(b.Serving)
	if b.Backends == nil {
		return c
	}
	ready, all := 0, 0
	for _, k := range b.Backends {
		if k.State == BackendReady {
			ready++
		}
		if !r.IsSpare(k.Name) {
			all++
		}
	}
	of := share(c.Word, ready, all)
	if c.Tone != ToneGood {
		of.Tone = c.Tone
	}
	return of
}

func servingCell(a Answer) Cell {
	switch a {
	case Yes:
		return good("serving")
	case No:
		return bad("not serving")
	default:
		return unclear
	}
}

func agentWord(m *Master) Cell {
	if m.Agent.Reachable {
		return good("ok")
	}
	return bad("no answer")
}

func processesWord(m *Master) Cell {
	if m.ProcessesFrom == "" {
		return unclear
	}
	active := 0
	for _, p := range m.Processes {
		if p.Active == "active" {
			active++
		}
	}
	c := share("", active, len(m.Processes))
	if standsBy(m) != nil && active > 0 {
		c.Tone = ToneGood // its agent is the only one that it needs
	}
	return c
}

// certificatesWord returns the shortest remaining time.
func certificatesWord(r *Report, m *Master) Cell {
	if len(m.Certificates) == 0 {
		return unclear
	}
	var least time.Duration
	for i, c := range m.Certificates {
		if c.Error != "" {
			return bad("unreadable")
		}
		if left := c.NotAfter.Sub(r.Time); i == 0 || left < least {
			least = left
		}
	}
	if least <= 0 {
		return bad("expired")
	}
	if least < CertificateWarn {
		return odd(age(least))
	}
	return good(age(least))
}

func holdsWord(r *Report, master string) string {
	var held []string
	for _, s := range r.Singletons {
		switch {
		case s.Holder != master:
		case s.Known == Stale:
			held = append(held, s.Name+"?")
		default:
			held = append(held, s.Name)
		}
	}
	return cmp.Or(strings.Join(held, ","), "-")
}
