package membership

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/mesh/rendezvous"
)

const (
	fresh, hasKeys  = rendezvous.Fresh, rendezvous.HasSecrets
	member, removed = rendezvous.Member, rendezvous.Removed
	ours            = "ours"
	theirs          = "theirs"
	alive, notThere = true, false
	m1, m2, m3      = "m1", "m2", "m3"
	stranger        = "m9"
)

func other(name string, p rendezvous.Phase, here bool) Other {
	return Other{Name: name, Phase: p, Config: ours, Alive: here}
}

func differing(name string, p rendezvous.Phase) Other {
	return Other{Name: name, Phase: p, Config: theirs, Alive: true}
}

func keyed(o Other, ca string) Other {
	o.CA = ca
	return o
}

func excepting(o Other, names ...string) Other {
	o.Without = names
	return o
}

// withBackup returns a machine that restores a backup; if one does, all do.
func withBackup(o Other, backup string) Other {
	o.Restores = backup
	return o
}

func restores(backup string) func(*Situation) {
	return func(s *Situation) { s.Restores = backup }
}

type decision struct {
	what   string
	self   string
	own    rendezvous.Phase
	others []Other
	change func(*Situation)
	do     Do
	why    string // in Why
}

// check returns what is wrong with the decision, or an empty string.
func (c decision) check(decide rule) string {
	s := Situation{Self: c.self, Masters: []string{m1, m2, m3}, Config: ours, Own: c.own, Others: c.others}
	if c.change != nil {
		c.change(&s)
	}
	if n := decide(s); n.Do != c.do || !strings.Contains(n.Why, c.why) {
		return fmt.Sprintf("%s: %s (%s), want %s (%s)", c.what, n.Do, n.Why, c.do, c.why)
	}
	return ""
}

func decisions() []decision {
	return []decision{
		{"alone in the configuration", m1, fresh, nil, func(s *Situation) { s.Masters = []string{m1} }, MakeSecrets, "all masters are here"},
		{"the first sees nobody", m1, fresh, nil, nil, Wait, "m2 and m3 not here yet"},
		{"the first sees some", m1, fresh, []Other{other(m2, fresh, alive)}, nil, Wait, "m3 not here yet"},
		{"the first sees all", m1, fresh, []Other{other(m2, fresh, alive), other(m3, fresh, alive)}, nil, MakeSecrets, ""},
		{"one was here and left", m1, fresh, []Other{other(m2, fresh, alive), other(m3, fresh, notThere)}, nil, Wait, "m3 not here yet"},
		{"the second sees all", m2, fresh, []Other{other(m1, fresh, alive), other(m3, fresh, alive)}, nil, Wait, "m1, the first"},
		{"somebody has keys", m2, fresh, []Other{other(m1, hasKeys, alive)}, nil, FetchSecrets, "from m1"},
		{"who had keys left", m2, fresh, []Other{other(m1, hasKeys, notThere), other(m3, fresh, alive)}, nil, Wait, "m1 had the cluster's keys"},
		{"a wiped first sees a cluster", m1, fresh, []Other{other(m2, member, alive)}, nil, FetchSecrets, "from m2"},
		{"a wiped first sees nobody", m1, fresh, []Other{}, nil, Wait, "not here yet"},
		{"a wiped first saw a cluster", m1, fresh, []Other{other(m2, member, notThere), other(m3, fresh, alive)}, nil, Wait, "cannot be reached"},
		{"keys, and all are here", m1, hasKeys, []Other{other(m2, fresh, alive), other(m3, hasKeys, alive)}, nil, Create, ""},
		{"keys, and one is not here", m1, hasKeys, []Other{other(m2, hasKeys, alive)}, nil, Wait, "m3 not here yet"},
		{"keys, and the second", m2, hasKeys, []Other{other(m1, hasKeys, alive), other(m3, hasKeys, alive)}, nil, Wait, "m1, the first"},
		{"keys, and another one has created the cluster", m2, hasKeys, []Other{other(m1, member, alive)}, nil, Join, "m1"},
		{"keys, and another one has created the cluster and left", m1, hasKeys, []Other{other(m2, member, notThere), other(m3, hasKeys, alive)}, nil, Join, "m2"},
		{"keys, and a cluster with another configuration", m3, hasKeys, []Other{differing(m1, member)}, nil, Wait, "another configuration on m1"},
		{"a cluster under a name that is not configured", m1, hasKeys, []Other{other(stranger, member, alive), other(m2, fresh, alive), other(m3, fresh, alive)}, nil, Join, stranger},
		{"somebody was removed from a cluster", m1, hasKeys, []Other{other(m2, removed, alive), other(m3, fresh, alive)}, nil, Wait, "m2 was removed"},
		{"a member continues", m2, member, nil, nil, Resume, ""},
		{"a removed one stays out", m2, removed, []Other{other(m1, member, alive)}, nil, Refuse, "removed"},

		{"another configuration, before the keys", m1, fresh, []Other{differing(m2, fresh), other(m3, fresh, alive)}, nil, Wait, "another configuration on m2"},
		{"another configuration, with the keys", m2, fresh, []Other{differing(m1, hasKeys)}, nil, Wait, "another configuration on m1"},
		{"another configuration, and no cluster yet", m1, hasKeys, []Other{differing(m2, hasKeys), other(m3, fresh, alive)}, nil, Wait, "another configuration on m2"},
		{"the one with the same configuration is asked", m3, fresh, []Other{differing(m1, member), other(m2, hasKeys, alive)}, nil, FetchSecrets, "from m2"},

		{"keys of another cluster than a member's", m3, hasKeys, []Other{keyed(other(m1, member, alive), "ca1"), other(m2, fresh, alive)}, func(s *Situation) { s.CA = "ca2" }, Refuse, "m3 and m1 have the keys of two different clusters"},
		{"keys of another cluster, and no cluster yet", m1, hasKeys, []Other{keyed(other(m2, hasKeys, alive), "ca2"), other(m3, fresh, alive)}, func(s *Situation) { s.CA = "ca1" }, Refuse, "m1 and m2"},
		{"two clusters to choose from", m3, fresh, []Other{keyed(other(m1, member, alive), "ca1"), keyed(other(m2, member, alive), "ca2")}, nil, Refuse, "m1 and m2"},
		{"the same keys", m3, hasKeys, []Other{keyed(other(m1, member, alive), "ca1")}, func(s *Situation) { s.CA = "ca1" }, Join, ""},
		{"another cluster's machine is gone", m2, fresh, []Other{keyed(other(m1, member, alive), "ca1"), keyed(other(stranger, hasKeys, notThere), "ca2")}, nil, FetchSecrets, "from m1"},

		{"all restore the same", m1, hasKeys, []Other{withBackup(other(m2, hasKeys, alive), "b1"), withBackup(other(m3, hasKeys, alive), "b1")}, restores("b1"), Create, ""},
		{"one restores another backup", m1, hasKeys, []Other{withBackup(other(m2, hasKeys, alive), "b1"), withBackup(other(m3, hasKeys, alive), "b2")}, restores("b1"), Wait, "m3 restores b2, and m1 restores b1"},
		{"one does not restore", m1, hasKeys, []Other{other(m2, hasKeys, alive), withBackup(other(m3, hasKeys, alive), "b1")}, restores("b1"), Wait, "m2 restores no backup"},
		{"a restore, and one is not here", m1, hasKeys, []Other{withBackup(other(m2, hasKeys, alive), "b1")}, restores("b1"), Wait, "m3 not here yet"},
		{"a restore that was done", m3, hasKeys, []Other{withBackup(other(m1, member, alive), "b1")}, restores("b1"), Join, ""},
		{"a restore with another backup that was done", m3, hasKeys, []Other{withBackup(other(m1, member, alive), "b2")}, restores("b1"), Wait, "m1 restores b2"},

		{"a spare whose masters are excepted", "m4", hasKeys, nil, func(s *Situation) { s.Without = []string{m1, m2, m3} }, Wait, "a spare cannot create the cluster"},
		{"a spare, and all masters are here", "m4", fresh, []Other{other(m1, fresh, alive), other(m2, fresh, alive), other(m3, fresh, alive)}, nil, Wait, "a spare cannot create the cluster"},
		{"a spare joins, or stands by", "m4", hasKeys, []Other{other(m1, member, alive)}, nil, Join, ""},
		{"a spare is not waited for", m1, hasKeys, []Other{other(m2, hasKeys, alive), other(m3, hasKeys, alive)}, nil, Create, ""},

		{"join never makes keys", m1, fresh, []Other{other(m2, fresh, alive), other(m3, fresh, alive)}, func(s *Situation) { s.JoinOnly = true }, Wait, "no master of a cluster"},
		{"join never creates a cluster", m1, hasKeys, []Other{other(m2, hasKeys, alive), other(m3, hasKeys, alive)}, func(s *Situation) { s.JoinOnly = true }, Wait, "no master of a cluster"},
		{"join joins", m3, hasKeys, []Other{other(m1, member, alive)}, func(s *Situation) { s.JoinOnly = true }, Join, ""},

		{"without the third", m1, fresh, []Other{other(m2, fresh, alive)}, func(s *Situation) { s.Without = []string{m3} }, MakeSecrets, ""},
		{"without the first, the second begins", m2, fresh, []Other{other(m3, fresh, alive)}, func(s *Situation) { s.Without = []string{m1} }, MakeSecrets, ""},
		{"without one who is here", m1, fresh, []Other{other(m2, fresh, alive), other(m3, fresh, alive)}, func(s *Situation) { s.Without = []string{m3} }, Refuse, "m3 is here"},
		{"another was told to begin without us", m1, hasKeys, []Other{excepting(other(m2, hasKeys, alive), m1), other(m3, fresh, alive)}, nil, Wait, "told to create the cluster without m1"},
		{"another was told to begin without a third", m1, hasKeys, []Other{excepting(other(m2, hasKeys, alive), m3)}, func(s *Situation) { s.Without = []string{stranger} }, Wait, "told to create the cluster without m3"},
		{"both were told the same", m1, hasKeys, []Other{excepting(other(m2, hasKeys, alive), m3)}, func(s *Situation) { s.Without = []string{m3} }, Create, ""},
		{"without, but there is a cluster", m1, hasKeys, []Other{other(m2, member, alive)}, func(s *Situation) { s.Without = []string{m3} }, Join, ""},
	}
}

func TestDecide(t *testing.T) {
	for _, c := range decisions() {
		if fault := c.check(Decide); fault != "" {
			t.Error(fault)
		}
	}
}

func TestSecretsComeFromMembersFirst(t *testing.T) {
	n := Decide(Situation{Self: m1, Masters: []string{m1, m2, m3}, Config: ours, Own: fresh,
		Others: []Other{other(m2, hasKeys, alive), other(m3, member, alive)}})
	if !slices.Equal(n.From, []string{m3, m2}) {
		t.Errorf("from %v, want the member m3 before m2", n.From)
	}
}

// world simulates several machines. They decide at any time, and each sees any of the others.
// They lose their disks, and their bootstraps end and start again.
type world struct {
	rng     *rand.Rand
	decide  rule
	names   []string
	phase   map[string]rendezvous.Phase
	known   map[string]map[string]rendezvous.Phase // by observer: the last card of each machine
	without map[string][]string
	pending map[string]Next // decided, but not done yet
	log     []string
}

func newWorld(seed uint64, decide rule) *world {
	w := &world{
		rng: rand.New(rand.NewPCG(seed, 1)), decide: decide, names: []string{m1, m2, m3}[:1+2*int(seed%2)],
		phase: map[string]rendezvous.Phase{}, known: map[string]map[string]rendezvous.Phase{}, without: map[string][]string{},
		pending: map[string]Next{},
	}
	for _, n := range w.names {
		w.phase[n], w.known[n] = fresh, map[string]rendezvous.Phase{}
	}
	return w
}

func (w *world) say(format string, args ...any) { w.log = append(w.log, fmt.Sprintf(format, args...)) }

// step lets one machine do one thing, and returns an error if a second cluster is created.
func (w *world) step() error {
	self := w.names[w.rng.IntN(len(w.names))]
	switch w.rng.IntN(20) {
	case 0: // it loses its disk
		w.say("%s is wiped", self)
		w.phase[self] = fresh
		fallthrough
	case 1: // its bootstrap starts again, and has seen nobody yet
		w.known[self] = map[string]rendezvous.Phase{}
		delete(w.pending, self)
		return nil
	}
	if next, decided := w.pending[self]; decided {
		delete(w.pending, self)
		return w.act(self, next)
	}
	if next := w.meet(self); next.Do != Wait && next.Do != Refuse && next.Do != Resume {
		w.pending[self] = next // anything can happen before it acts
	}
	return nil
}

// meet lets self see some of the others, and decide.
func (w *world) meet(self string) Next {
	s := Situation{Self: self, Masters: w.names, Config: ours, Own: w.phase[self], Without: w.without[self]}
	for _, n := range w.names {
		if n == self {
			continue
		}
		here := w.rng.IntN(4) > 0
		if here {
			w.known[self][n] = w.phase[n]
		}
		if p, seen := w.known[self][n]; seen {
			o := other(n, p, here)
			o.Without = w.without[n]
			s.Others = append(s.Others, o)
		}
	}
	return w.decide(s)
}

func (w *world) act(self string, next Next) error {
	w.say("%s: %s (%s)", self, next.Do, next.Why)
	switch next.Do {
	case MakeSecrets, Create:
		for n, p := range w.phase {
			if p == member && !slices.Contains(w.without[self], n) {
				return fmt.Errorf("%s: %s, and %s is a member", self, next.Do, n)
			}
		}
		w.phase[self] = hasKeys
		if next.Do == Create {
			w.phase[self] = member
		}
	case FetchSecrets:
		w.phase[self] = hasKeys
	case Join:
		for _, p := range w.phase {
			if p == member { // somebody must answer
				w.phase[self] = member
				return nil
			}
		}
	}
	return nil
}

// run returns how the rule was broken, or nil.
func (w *world) run(steps int) error {
	for range steps {
		if err := w.step(); err != nil {
			return fmt.Errorf("%w\n%s", err, strings.Join(w.log, "\n"))
		}
	}
	return nil
}

const worlds = 3000

func TestOneClusterWhateverHappens(t *testing.T) {
	created := 0
	for seed := range uint64(worlds) {
		w := newWorld(seed, Decide)
		if seed%3 == 0 && len(w.names) > 1 { // the user excludes somebody, on some or all machines
			for _, n := range w.names {
				x := w.names[w.rng.IntN(len(w.names))]
				// If two users exclude each other's machine, both have agreed to it.
				if x != n && !slices.Contains(w.without[x], n) && w.rng.IntN(2) == 0 {
					w.without[n] = []string{x}
				}
			}
		}
		if err := w.run(100); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if slices.ContainsFunc(w.log, func(l string) bool { return strings.Contains(l, ": "+string(Create)+" ") }) {
			created++
		}
	}
	if created < worlds/4 {
		t.Errorf("a cluster was created in only %d of %d worlds", created, worlds)
	}
}

type rule func(Situation) Next

// Each mutant breaks one rule by changing the situation that it decides about.
var mutants = map[string]func(*Situation){
	"creates a cluster although a master is not seen": func(s *Situation) {
		for _, m := range s.Masters {
			s.Others = slices.DeleteFunc(s.Others, func(o Other) bool { return o.Name == m && !o.Alive && o.Phase == fresh })
			if m != s.Self && !slices.ContainsFunc(s.Others, func(o Other) bool { return o.Name == m }) {
				s.Others = append(s.Others, other(m, fresh, alive))
			}
		}
	},
	"creates a cluster although another master is the first": func(s *Situation) {
		if slices.Contains(s.Masters, s.Self) {
			s.Masters = append([]string{s.Self}, slices.DeleteFunc(s.Masters, func(m string) bool { return m == s.Self })...)
		}
	},
	"forgets a member that is gone": func(s *Situation) {
		s.Others = slices.DeleteFunc(s.Others, func(o Other) bool { return o.Phase == member && !o.Alive })
	},
	"does not join a cluster that is known": func(s *Situation) {
		for i := range s.Others {
			if s.Own == hasKeys && s.Others[i].Phase == member {
				s.Others[i].Phase = hasKeys
			}
		}
	},
	"takes the keys of several clusters for those of one": func(s *Situation) {
		for i := range s.Others {
			s.Others[i].CA = s.CA
		}
	},
	"takes several backups for one": func(s *Situation) {
		for i := range s.Others {
			s.Others[i].Restores = s.Restores
		}
	},
	"creates a cluster as a spare": func(s *Situation) {
		if !slices.Contains(s.Masters, s.Self) {
			s.Masters = append(s.Masters, s.Self)
		}
	},
}

// The simulation or the table must detect each mutant.
func TestMutantsAreCaught(t *testing.T) {
	for what, mistake := range mutants {
		mutant := func(s Situation) Next {
			s.Masters, s.Others = slices.Clone(s.Masters), slices.Clone(s.Others)
			mistake(&s)
			return Decide(s)
		}
		caught := ""
		for _, c := range decisions() {
			if fault := c.check(mutant); fault != "" && caught == "" {
				caught = "the table: " + fault
			}
		}
		for seed := uint64(1); seed < worlds; seed += 2 {
			if err := newWorld(seed, mutant).run(100); err != nil {
				caught = fmt.Sprintf("world %d: %v", seed, err)
				break
			}
		}
		if caught == "" {
			t.Errorf("neither the table nor a world notices a machine that %s", what)
		}
		t.Logf("a machine that %s is caught by %s", what, caught)
	}
}
