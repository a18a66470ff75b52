package singleton

import (
	"cmp"
	"crypto/sha256"
	"slices"

	"github.com/hactl/hactl/internal/lease/etcdlock"
)

// turn returns how many candidates come before me for the free singleton key.
//
// All candidates calculate the same from the same list. They go through the free singletons in
// the order in which these became free. Each singleton is counted for the first candidate in its
// queue, which then holds one more. So a singleton that becomes free later does not change the
// earlier decisions, but takes them into account.
func turn(infos []etcdlock.Info, key, me string) int {
	held := map[string]int{}
	var free []etcdlock.Info
	for _, i := range infos {
		switch {
		case i.Holder != "":
			held[i.Holder]++
		case !i.Paused && i.Unreadable == "": // nobody can take an unreadable singleton
			free = append(free, i)
		}
	}
	slices.SortFunc(free, func(a, b etcdlock.Info) int { return cmp.Or(cmp.Compare(a.Rev, b.Rev), cmp.Compare(a.Name, b.Name)) })
	for _, i := range free {
		waiting := queue(i, held)
		if i.Name == key {
			if n := slices.IndexFunc(waiting, func(c etcdlock.Candidate) bool { return c.Name == me }); n >= 0 {
				return n
			}
			return len(waiting) // the record still names us as the holder, from a dead lease: all the others come first
		}
		if len(waiting) > 0 {
			held[waiting[0].Name]++
		}
	}
	return 0
}

// queue returns the candidates in the order in which they may take the free singleton i. First
// comes the candidate that an order names. Last comes the last holder, which is ending or has handed
// over. Between them the order is by priority, then by the number of singletons held, then by a
// hash. The hash is the same for all who calculate it, and different for each singleton
// (rendezvous hashing).
func queue(i etcdlock.Info, held map[string]int) []etcdlock.Candidate {
	waiting, lots := slices.Clone(i.Waiting), map[string]string{}
	for _, c := range waiting {
		lots[c.Name] = tieBreaker(i.Name, c.Name)
	}
	slices.SortFunc(waiting, func(a, b etcdlock.Candidate) int {
		return cmp.Or(
			compareBool(a.Name != i.MoveTo, b.Name != i.MoveTo),
			compareBool(a.Name == i.Last, b.Name == i.Last),
			cmp.Compare(b.Priority, a.Priority),
			cmp.Compare(held[a.Name], held[b.Name]),
			cmp.Compare(lots[a.Name], lots[b.Name]),
		)
	})
	return waiting
}

// compareBool sorts false before true.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// tieBreaker returns the hash of a singleton and a candidate.
func tieBreaker(singleton, candidate string) string {
	sum := sha256.Sum256([]byte(singleton + "\x00" + candidate))
	return string(sum[:])
}
