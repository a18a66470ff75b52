package membership

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
)

// searcher is the card of machine i, whose name sorts before those of lower numbers.
func searcher(i int) rendezvous.Card {
	return rendezvous.Card{Name: fmt.Sprintf("m%d", 9-i), Address: fmt.Sprintf("192.0.2.%d", i), Config: "same", Discovering: true}
}

func TestChoose(t *testing.T) {
	for want, change := range map[string]func(*search){
		"m9 (192.0.2.0), m8 (192.0.2.1) and m6 (192.0.2.3)": func(*search) {},
		"m9 (192.0.2.0), m8 (192.0.2.1) and m7 (192.0.2.2)": func(s *search) { s.Others[2].Config = "other" },

		"ask m7":                               func(s *search) { s.Others[1].Discovering = false },
		"m7 had the list":                      func(s *search) { s.Others[1].Discovering, s.Others[1].Alive = false, false },
		"no master of a cluster":               func(s *search) { s.JoinOnly = true },
		"of the seeds, 192.0.2.1 not here yet": func(s *search) { s.Others[0].Alive = false },
		"4 of 5 machines":                      func(s *search) { s.Expect = 5 },
		"192.0.2.1, the first seed, chooses":   func(s *search) { slices.Reverse(s.Seeds) },
		"may still find this machine":          func(s *search) { s.Listened = false },
	} {
		s := search{Self: searcher(0), Seeds: []string{"192.0.2.0", "192.0.2.1"}, Expect: 3, Listened: true}
		for i := 1; i <= 3; i++ {
			s.Others = append(s.Others, rendezvous.Seen{Card: searcher(i), Alive: true})
		}
		change(&s)
		c := choose(s)
		got := local.InWords(c.Masters) + c.Why
		if c.Ask != nil {
			got += "ask " + steps.List(c.Ask)
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// clustersFound lets seven machines look for three masters. Each sees any part of the others, as after
// partitions and restarts, and all but one of the seeds may lose their disks at any time. It returns how
// many lists were ever held by all of their masters, which is what creating a cluster takes. lie changes
// what the rule is told.
func clustersFound(seed uint64, lie func(*search)) int {
	const machines = 7
	random := rand.New(rand.NewPCG(seed, 0))
	seeds := []string{searcher(0).Address, searcher(1).Address, searcher(2).Address}[:1+random.IntN(3)]
	lasting := random.IntN(len(seeds))
	lists, clusters := map[string][]config.Master{}, map[string]bool{}
	for range 200 {
		i := random.IntN(machines)
		s := search{Self: searcher(i), Seeds: seeds, Expect: 3, Listened: true}
		if i != lasting && random.IntN(5) == 0 {
			delete(lists, s.Self.Name)
		}
		if lists[s.Self.Name] != nil {
			continue
		}
		for j := range machines {
			if o := (rendezvous.Seen{Card: searcher(j), Alive: true}); j != i && random.IntN(2) == 0 {
				o.Discovering = lists[o.Name] == nil || random.IntN(4) == 0 // its card may be out of date
				s.Others = append(s.Others, o)
			}
		}
		lie(&s)
		c := choose(s)
		if c.Ask != nil {
			c.Masters = lists[c.Ask[0]]
		}
		lists[s.Self.Name] = c.Masters
		if c.Masters != nil && !slices.ContainsFunc(c.Masters, func(m config.Master) bool { return !reflect.DeepEqual(lists[m.Name], c.Masters) }) {
			clusters[local.InWords(c.Masters)] = true
		}
	}
	return len(clusters)
}

func TestDiscoveryMutants(t *testing.T) {
	most := func(lie func(*search)) (n int) {
		for seed := range uint64(300) {
			n = max(n, clustersFound(seed, lie))
		}
		return n
	}
	if n := most(func(*search) {}); n != 1 {
		t.Errorf("up to %d clusters from one file", n)
	}
	for name, lie := range map[string]func(*search){
		"any machine chooses":     func(s *search) { s.Seeds = []string{s.Self.Address} },
		"the first seed suffices": func(s *search) { s.Seeds = s.Seeds[:1] },
		"seeds that are missing are left out": func(s *search) {
			s.Seeds = slices.DeleteFunc(slices.Clone(s.Seeds), func(seed string) bool {
				return seed != s.Seeds[0] && !slices.ContainsFunc(s.Others, func(o rendezvous.Seen) bool { return o.Address == seed })
			})
		},
	} {
		if most(lie) < 2 {
			t.Errorf("the mutant %q is not caught", name)
		}
	}
}

// names is a name server.
type names map[string][]netip.Addr

func (n names) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	if n[host] == nil {
		return nil, &net.DNSError{Name: host, Err: "no such host"}
	}
	return n[host], nil
}

func TestASeedNamesOneMachine(t *testing.T) {
	ip := netip.MustParseAddr
	dns := names{"one": {ip("::ffff:192.0.2.1")}, "two": {ip("192.0.2.1"), ip("192.0.2.2")}, "self": {ip("127.0.1.1")}}
	for hosts, want := range map[string]string{
		"192.0.2.3 one 192.0.2.1": "[192.0.2.3 192.0.2.1] <nil>",
		"one two":                 "two has 2 addresses",
		"self":                    "/etc/hosts",
		"one none":                "no such host",
	} {
		if got := fmt.Sprint(seedAddresses(t.Context(), dns, "ip4", strings.Fields(hosts))); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", hosts, got, want)
		}
	}
}
