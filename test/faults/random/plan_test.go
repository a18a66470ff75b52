package main

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/hactl/hactl/test/must"
)

const seeds = 20000

// names describes a pair without its functions, which cannot be compared.
func names(p pair) string { return fmt.Sprintf("%s; %s", p[0], p[1]) }

func TestASeedReplays(t *testing.T) {
	different := map[string]bool{}
	for n := range uint64(100) {
		p := names(choose(42, n, quorumStands))
		if again := names(choose(42, n, quorumStands)); again != p {
			t.Errorf("pair %d: %s, then %s", n, p, again)
		}
		different[p], different[names(choose(43, n, quorumStands))] = true, true
	}
	if len(different) < 199 {
		t.Errorf("%d of 200 pairs are different", len(different))
	}
}

func TestEachFaultComesEverywhere(t *testing.T) {
	left := map[string]bool{}
	for _, f := range faults {
		for _, s := range f.seats {
			left[f.name+" on "+string(s)] = true
		}
	}
	for n := range uint64(2000) {
		for _, s := range choose(1, n, quorumStands) {
			delete(left, s.name+" on "+string(s.on))
		}
	}
	if len(left) > 0 {
		t.Errorf("in 2000 pairs there is none of %q", slices.Sorted(maps.Keys(left)))
	}
}

// lost returns a pair that the rule allows, in which two masters lose their votes although neither
// fault is meant to end the quorum, for any holder of the singleton; empty: there is none.
func lost(may rule) string {
	for n := range uint64(seeds) {
		p := choose(7, n, may)
		if p[0].on == all && p[1].on == all {
			return names(p)
		}
		for held := range 3 {
			masters := map[seat]int{leader: 0, follower: 1, other: 2, holder: held}
			out := map[int]bool{}
			for _, s := range p {
				if s.votes {
					out[masters[s.on]] = true
				}
			}
			if p[0].on != all && p[1].on != all && len(out) > 1 {
				return names(p)
			}
		}
	}
	return ""
}

func TestAQuorumStands(t *testing.T) {
	if p := lost(quorumStands); p != "" {
		t.Errorf("not in %s", p)
	}
	for mistake, may := range map[string]rule{
		"a member is not missed":         func(a, b strike) bool { a.votes = false; return quorumStands(a, b) },
		"a holder is no leader":          func(a, b strike) bool { return a.on == holder || b.on == holder || quorumStands(a, b) },
		"all may be struck at each time": func(a, b strike) bool { return a.on == all || quorumStands(a, b) },
	} {
		if lost(may) == "" {
			t.Errorf("nobody notices when %s", mistake)
		}
	}
}

// A mutant must still fit the source that it changes.
func TestMutantsFitTheSource(t *testing.T) {
	for name, m := range mutants {
		if _, err := m.source("../../.."); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestFiveMastersLoseTwoMembersAtMost(t *testing.T) {
	pairs := must.Get(plan(7, 5, ""))(t)
	two := false
	for n := range uint64(2000) {
		p := pairs(n)
		two = two || !quorumStands(p[0], p[1])
		if p[1].isDouble() || p[0].isDouble() && p[1].name != idle.name || p[0].on == all && p[1].on == all {
			t.Fatalf("too much: %s", names(p))
		}
	}
	if !two {
		t.Error("they never lose more than three masters may")
	}
}
