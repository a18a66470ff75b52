package rendezvous

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// nodeName is the name of a process in the mesh. memberlist would silently exclude the second of
// two nodes with one name, so each process has a unique one, which includes who it claims to be.
type nodeName struct {
	name    string // the master's
	machine string
	process string // random
}

func (n nodeName) String() string { return n.name + "/" + n.machine + "/" + n.process }

func parseNodeName(s string) (nodeName, bool) {
	if len(s) > maxName || !printable(s) {
		return nodeName{}, false
	}
	parts := strings.Split(s, "/")
	if len(parts) != 3 || slices.Contains(parts, "") {
		return nodeName{}, false
	}
	return nodeName{parts[0], parts[1], parts[2]}, true
}

// entry is another process as seen from here.
type entry struct {
	node  nodeName
	from  string // IP:PORT; empty while only its card has come
	alive bool
	at    time.Time // when alive or card last changed
	seq   uint64
	card  *Seen // nil before the first one
}

const (
	// maxEntries limits how many nodes others can make us remember.
	maxEntries = 256
	// conflictShown is how long a conflict is reported after it was last seen.
	conflictShown = 15 * time.Second
)

// Conflict is two machines with the same name or address.
type Conflict struct {
	What     string // "the name m2", "the address 10.0.0.2"
	One, Two string // IP:PORT of their rendezvous, and the first characters of their machine ids
	// Transient says that both have the same IP:PORT. Then one may have replaced the other, whose death
	// has not been noticed yet.
	Transient bool
}

func (c Conflict) Error() string {
	return fmt.Sprintf("%s is claimed by two machines, %s and %s", c.What, c.One, c.Two)
}

// Transient reports whether that is true of all conflicts in err, which Node.Conflicts has returned.
func Transient(err error) bool {
	var joined interface{ Unwrap() []error }
	return errors.As(err, &joined) && !slices.ContainsFunc(joined.Unwrap(), func(err error) bool {
		var c Conflict
		return !errors.As(err, &c) || !c.Transient
	})
}

// peerTable is what this node knows about the others. The node's lock protects it.
type peerTable struct {
	self     entry
	others   map[string]*entry
	conflict map[Conflict]time.Time // when each was last seen
}

// get returns the entry of a node. It returns nil for our own node, for an invalid name, and if
// there is no room.
func (p *peerTable) get(node string, now time.Time) *entry {
	if e := p.others[node]; e != nil {
		return e
	}
	name, ok := parseNodeName(node)
	if !ok || name == p.self.node {
		return nil
	}
	if len(p.others) >= maxEntries && !p.makeRoom() {
		return nil
	}
	e := &entry{node: name, at: now}
	p.others[node] = e
	return e
}

// makeRoom forgets the node that left first.
func (p *peerTable) makeRoom() bool {
	var oldest string
	for name, e := range p.others {
		if older := oldest == "" || e.at.Before(p.others[oldest].at); older && !e.alive {
			oldest = name
		}
	}
	delete(p.others, oldest)
	return oldest != ""
}

// setAlive records that a node takes part, or no longer does, and reports whether that is new.
func (p *peerTable) setAlive(node, from string, alive bool, now time.Time) bool {
	e := p.get(node, now)
	if unchanged := e != nil && e.alive == alive && e.from == from; e == nil || unchanged {
		return false
	}
	e.alive, e.from, e.at = alive, from, now
	return true
}

// setCard records a card, and reports whether it is new.
func (p *peerTable) setCard(node string, c Card, seq uint64, now time.Time) bool {
	e := p.get(node, now)
	if e == nil || seq <= e.seq || c.Name != e.node.name || c.Machine != e.node.machine {
		return false
	}
	changed := e.card == nil || !e.card.same(c)
	e.seq, e.at = seq, now
	e.card = &Seen{Card: c, SeenAt: now, Skew: c.Clock.Sub(now)}
	return changed
}

// list returns what Cards returns: for each name all machines that take part or, if none does, the
// last one that did.
func (p *peerTable) list() []Seen {
	byName := map[string][]*entry{}
	for _, e := range p.others {
		if e.card != nil {
			byName[e.node.name] = append(byName[e.node.name], e)
		}
	}
	var out []Seen
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		for _, e := range shown(byName[name]) {
			s := *e.card
			s.From, s.Alive = e.from, e.alive
			out = append(out, s)
		}
	}
	return out
}

// shown picks from the processes with one name the latest live one of each machine or, if none is
// alive, the last one that was.
func shown(entries []*entry) []*entry {
	slices.SortFunc(entries, func(a, b *entry) int {
		return cmp.Or(cmpBool(b.alive, a.alive), b.card.SeenAt.Compare(a.card.SeenAt))
	})
	out := entries[:1]
	for _, e := range entries[1:] {
		known := slices.ContainsFunc(out, func(o *entry) bool { return o.sameMachine(e) })
		if e.alive && !known {
			out = append(out, e)
		}
	}
	return out
}

func cmpBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	default:
		return -1
	}
}

// sameMachine reports whether two processes ran one after the other on the same machine.
func (e *entry) sameMachine(o *entry) bool {
	return e.node.machine == o.node.machine && host(e.from) == host(o.from)
}

func host(from string) string {
	if ap, err := netip.ParseAddrPort(from); err == nil {
		return ap.Addr().Unmap().String()
	}
	return from
}

// review looks for conflicts among the live nodes, forgets old ones, and reports whether anything
// changed.
func (p *peerTable) review(now time.Time) (fresh []Conflict, changed bool) {
	alive := []*entry{&p.self}
	for _, name := range slices.Sorted(maps.Keys(p.others)) {
		if e := p.others[name]; e.alive && e.from != "" {
			alive = append(alive, e)
		}
	}
	for i, a := range alive {
		for _, b := range alive[i+1:] {
			c, is := conflictOf(a, b)
			if !is {
				continue
			}
			if _, known := p.conflict[c]; !known {
				fresh = append(fresh, c)
			}
			p.conflict[c] = now
		}
	}
	before := len(p.conflict)
	maps.DeleteFunc(p.conflict, func(_ Conflict, at time.Time) bool { return now.Sub(at) > conflictShown })
	return fresh, len(fresh) > 0 || len(p.conflict) != before
}

func conflictOf(a, b *entry) (Conflict, bool) {
	var what string
	switch {
	case a.sameMachine(b):
		return Conflict{}, false
	case a.node.name == b.node.name:
		what = "the name " + a.node.name
	case host(a.from) == host(b.from):
		what = "the address " + host(a.from)
	default:
		return Conflict{}, false
	}
	one, two := a.where(), b.where()
	if two < one {
		one, two = two, one
	}
	return Conflict{what, one, two, a.from == b.from}, true
}

func (e *entry) where() string {
	return fmt.Sprintf("%s (machine %.8s)", e.from, e.node.machine)
}

// conflicts returns the current conflicts in a fixed order.
func (p *peerTable) conflicts() []Conflict {
	return slices.SortedFunc(maps.Keys(p.conflict), func(a, b Conflict) int {
		return cmp.Or(cmp.Compare(a.What, b.What), cmp.Compare(a.One, b.One), cmp.Compare(a.Two, b.Two))
	})
}

// find returns the node name of the process that currently has the name. It returns an error if
// two machines do.
func (p *peerTable) find(name string) (string, error) {
	var found []*entry
	for _, e := range p.others {
		if e.node.name == name && e.alive {
			found = append(found, e)
		}
	}
	if len(found) == 0 {
		return "", ErrUnknown
	}
	latest := slices.MaxFunc(found, func(a, b *entry) int { return a.at.Compare(b.at) })
	for _, e := range found {
		if c, is := conflictOf(latest, e); is {
			return "", c
		}
	}
	return latest.node.String(), nil
}
