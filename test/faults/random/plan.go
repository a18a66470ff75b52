package main

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"time"
)

// seat is the role of a master when a pair begins. Which master has it is only known then.
type seat string

const (
	leader   seat = "etcd's leader"
	follower seat = "a follower"
	other    seat = "the other follower"
	holder   seat = "the singleton's holder"
	all      seat = "all masters"

	scheduler   seat = "the scheduler's holder"
	controllers seat = "the controller manager's holder"
)

// Most faults can affect any master.
var anywhere = []seat{leader, follower, other}

// fault is something that can happen to a master.
type fault struct {
	name  string // a description
	votes bool   // the master's etcd member may be unavailable meanwhile
	seats []seat
	harm  harm
}

// A double fault takes two members away, so it is a pair by itself. Of three masters it ends the quorum
// for a moment, on purpose.
func (f fault) isDouble() bool {
	return slices.ContainsFunc(inside(), func(d fault) bool { return d.name == f.name })
}

// strike is one fault of a pair.
type strike struct {
	fault
	on    seat
	after time.Duration // the beginning of the pair
	lasts time.Duration // until it ends
}

func (s strike) String() string {
	return fmt.Sprintf("after %.1fs %s on %s, for %.1fs", s.after.Seconds(), s.name, s.on, s.lasts.Seconds())
}

type pair [2]strike

// rule reports whether two strikes may overlap.
type rule func(a, b strike) bool

// quorumStands is the normal rule: at most one master's etcd member may be lost at a time. Faults
// of all masters end the quorum on purpose, so one of them is enough.
func quorumStands(a, b strike) bool {
	if a.on == all || b.on == all {
		return a.on != b.on
	}
	return !a.votes || !b.votes || a.on == b.on
}

// quorumOfFiveStands is the rule for five masters, of which two may be lost.
func quorumOfFiveStands(a, b strike) bool { return a.on != all || b.on != all }

// plan returns a function that returns the n-th pair. If only is not empty, the faults that it matches
// take turns, alone.
func plan(seed uint64, masters int, only string) (func(n uint64) pair, error) {
	may, known := map[int]rule{3: quorumStands, 5: quorumOfFiveStands}[masters]
	if !known {
		return nil, fmt.Errorf("-masters %d: must be 3 or 5", masters)
	}
	if only == "" {
		return func(n uint64) pair { return choose(seed, n, may) }, nil
	}
	names, err := regexp.Compile(only)
	if err != nil {
		return nil, fmt.Errorf("-only: %w", err)
	}
	some := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !names.MatchString(f.name) })
	if len(some) == 0 {
		return nil, fmt.Errorf("-only %q matches no fault; test/faults/README.md lists them", only)
	}
	return func(n uint64) pair {
		f := some[(n-1)%uint64(len(some))]
		return alone(f.name, f.seats[rand.New(rand.NewPCG(seed, n)).IntN(len(f.seats))])
	}, nil
}

// choose returns the n-th pair for a seed.
func choose(seed, n uint64, may rule) pair {
	dice := rand.New(rand.NewPCG(seed, n))
	between := func(least, most time.Duration) time.Duration {
		return (least + time.Duration(dice.Int64N(int64(most-least)))).Round(100 * time.Millisecond)
	}
	draw := func() strike {
		f := faults[dice.IntN(len(faults))]
		return strike{fault: f, on: f.seats[dice.IntN(len(f.seats))], lasts: between(time.Second, 12*time.Second)}
	}
	for {
		p := pair{draw(), draw()}
		p[1].after = between(0, 8*time.Second)
		if p[0].isDouble() {
			return pair{p[0], {fault: idle}}
		}
		if p[0].name != p[1].name && !p[1].isDouble() && may(p[0], p[1]) {
			return p
		}
	}
}
