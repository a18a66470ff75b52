package upkeep

import (
	"slices"
	"testing"
	"time"
)

// moves returns the seconds at which leadership moves, if each host loses packets while lossy says so,
// and nobody hears of the others' losses. With stays, all attempts fail.
func moves(seconds int, stays bool, lossy func(host, second int) bool) (at []int) {
	var hosts [3]Loss
	leader := 0
	for second := range seconds {
		now, led := time.Unix(int64(1000+second), 0), leader
		for i := range hosts {
			if lossy(i, second) && hosts[i].Due(i == led, now) {
				hosts[i].Tried(now)
				if at = append(at, second); !stays {
					leader = (leader + 1) % len(hosts)
				}
			}
		}
	}
	return at
}

func TestLeadershipLeavesLossWithoutFlapping(t *testing.T) {
	for name, c := range map[string]struct {
		stays bool
		lossy func(host, second int) bool
		want  []int
	}{
		"the leader's host":       {false, func(h, _ int) bool { return h == 0 }, []int{0}},
		"a follower's":            {false, func(h, _ int) bool { return h == 1 }, nil},
		"then the next leader's":  {false, func(h, s int) bool { return h == 0 || h == 1 && s >= 3 }, []int{0, 3}},
		"each in turn, for a bit": {false, func(h, s int) bool { return h == s/60%3 && s%60 < 10 }, []int{0, 60, 120, 180}},
		"all":                     {false, func(int, int) bool { return true }, []int{0, 10, 20, 40, 60, 80, 120, 160, 200}},
		"each attempt fails":      {true, func(h, _ int) bool { return h == 0 }, []int{0, 1, 3, 7, 15, 31, 63, 123, 183}},
	} {
		if got := moves(240, c.stays, c.lossy); !slices.Equal(got, c.want) {
			t.Errorf("%s: moves at %v, want %v", name, got, c.want)
		}
	}
}
