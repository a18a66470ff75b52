package membership

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/steps"
)

// search is everything on which discovery's decision depends.
type search struct {
	Self     rendezvous.Card
	Seeds    []string // distinct addresses, in the order of the configuration
	Expect   int
	Others   []rendezvous.Seen
	JoinOnly bool
	// Listened means that a running cluster has had the time to find this machine.
	Listened bool
}

// choice is that decision. Without Masters and Ask, the machine waits.
type choice struct {
	Masters []config.Master // this machine has chosen them
	Ask     []string        // these machines have the list
	Why     string          // what it waits for
	Differs []string        // machines that do not count, because their configuration is another
}

// choose holds the rule that a file yields one list of masters: only the first seed makes one, and
// only if it has never seen a machine that has one. Every list contains all seeds. Since a machine
// keeps its first list, and Decide needs all listed masters, a second cluster would need all seeds to
// lose their disks.
func choose(s search) choice {
	var ask, gone, differs []string
	here := []config.Master{{Name: s.Self.Name, Address: s.Self.Address}}
	for _, o := range s.Others {
		switch {
		case !o.Discovering && o.Alive:
			ask = append(ask, o.Name)
		case !o.Discovering:
			gone = append(gone, o.Name)
		case !o.Alive:
		case o.Config != s.Self.Config:
			differs = append(differs, o.Name)
		default:
			here = append(here, config.Master{Name: o.Name, Address: o.Address})
		}
	}
	missing := slices.DeleteFunc(slices.Clone(s.Seeds), func(seed string) bool {
		return slices.ContainsFunc(here, func(m config.Master) bool { return m.Address == seed })
	})
	wait := func(format string, args ...any) choice {
		return choice{Why: fmt.Sprintf(format, args...), Differs: differs}
	}
	switch {
	case len(ask) > 0:
		return choice{Ask: ask}
	case len(gone) > 0:
		return wait("%s had the list of masters and cannot be reached", steps.List(gone))
	case s.JoinOnly:
		return wait("no master of a cluster is here")
	case len(missing) > 0:
		return wait("of the seeds, %s not here yet", steps.List(missing))
	case len(here) < s.Expect:
		return wait("%d of %d machines are here", len(here), s.Expect)
	case s.Self.Address != s.Seeds[0]:
		return wait("%s, the first seed, chooses the masters", s.Seeds[0])
	case !s.Listened:
		return wait("a cluster that already runs may still find this machine")
	}
	rank := func(m config.Master) int {
		if i := slices.Index(s.Seeds, m.Address); i >= 0 {
			return i
		}
		return len(s.Seeds)
	}
	slices.SortFunc(here, func(a, b config.Master) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Name, b.Name)) })
	return choice{Masters: here[:s.Expect]}
}
