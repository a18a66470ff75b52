package election

import (
	"slices"
	"testing"
	"time"
)

func TestSuccession(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		now  succession
		want []time.Duration // when it stands for election, each time
	}{
		"the first of the living stands at once": {
			succession{self: 2, voters: []uint64{3, 2, 1}, down: []uint64{1}},
			[]time.Duration{10 * time.Millisecond, 160 * time.Millisecond, 510 * time.Millisecond},
		},
		"the next one later, each time by more": {
			succession{self: 3, voters: []uint64{3, 2, 1}, down: []uint64{1}},
			[]time.Duration{60 * time.Millisecond, 310 * time.Millisecond, 760 * time.Millisecond},
		},
		"somebody leads":                  {succession{self: 2, voters: []uint64{1, 2, 3}, down: []uint64{1}, led: true}, nil},
		"a learner":                       {succession{self: 4, voters: []uint64{1, 2, 3}, down: []uint64{1}}, nil},
		"the living are no quorum":        {succession{self: 2, voters: []uint64{1, 2, 3}, down: []uint64{1, 3}}, nil},
		"half of the voters is no quorum": {succession{self: 2, voters: []uint64{1, 2}, down: []uint64{1}}, nil},
	} {
		c.now.between = 50 * time.Millisecond
		if got := turns(c.now, succession.turn); !slices.Equal(got, c.want) {
			t.Errorf("%s: it stands after %v, want %v", name, got, c.want)
		}
	}
}

// turns returns the moments at which a member stands for election if nothing else changes.
func turns(now succession, turn turnRule) []time.Duration {
	var when []time.Duration
	for n := range 2 * maxCampaigns {
		after, stands := turn(now, n)
		if !stands {
			break
		}
		when = append(when, after)
	}
	return when
}

type turnRule func(now succession, n int) (time.Duration, bool)

// A test of what a group of voters does catches each broken rule.
func TestSuccessionCatchesMutants(t *testing.T) {
	t.Parallel()
	if broken := brokenRule(succession.turn); broken != "" {
		t.Errorf("not so: %s", broken)
	}
	for name, mutant := range map[string]turnRule{
		"a living leader is no reason not to stand": func(s succession, n int) (time.Duration, bool) { s.led = false; return s.turn(n) },
		"nobody stops standing":                     func(s succession, n int) (time.Duration, bool) { return s.turn(min(n, maxCampaigns-1)) },
		"who has no vote stands, too": func(s succession, n int) (time.Duration, bool) {
			s.voters = append(slices.Clone(s.voters), s.self)
			return s.turn(n)
		},
		"those that live need not be a quorum": func(s succession, n int) (time.Duration, bool) {
			s.voters = slices.DeleteFunc(slices.Clone(s.voters), func(id uint64) bool { return slices.Contains(s.down, id) })
			return s.turn(n)
		},
		"everybody stands at the same moment": func(s succession, n int) (time.Duration, bool) {
			_, stands := s.turn(n)
			return firstCampaignDelay + time.Duration(n)*s.between, stands
		},
	} {
		if brokenRule(mutant) == "" {
			t.Errorf("a mutant is not noticed: %s", name)
		}
	}
}

func brokenRule(turn turnRule) string {
	voters := []uint64{1, 2, 3, 4, 5}
	for _, down := range [][]uint64{{1}, {1, 5}, {1, 3, 5}} {
		quorum := len(voters)-len(down) > len(voters)/2
		taken := map[time.Duration]bool{}
		for self := uint64(2); self <= 6; self++ { // 6 is a learner
			if slices.Contains(down, self) {
				continue
			}
			if len(turns(succession{self: self, voters: voters, down: down, led: true, between: time.Second}, turn)) > 0 {
				return "nobody stands against a leader who lives"
			}
			when := turns(succession{self: self, voters: voters, down: down, between: time.Second}, turn)
			switch {
			case self == 6 && len(when) > 0:
				return "a learner does not stand"
			case !quorum && len(when) > 0:
				return "nobody stands who cannot win"
			case len(when) > maxCampaigns:
				return "standing ends"
			}
			for _, at := range when {
				if taken[at] {
					return "one stands at a time"
				}
				taken[at] = true
			}
		}
		if quorum && !taken[firstCampaignDelay] {
			return "somebody stands first"
		}
	}
	return ""
}
