package pool

import (
	"strings"
	"testing"
	"time"
)

// holdsAfter plays a story with a probe every 5 s. The letters are x for gone, _ for silent, B, F, L and H for the
// phases Breaking, Forbidding, Loading and Finishing, r for unready after the start, and . for ready.
func holdsAfter(story string, observe func(*Startup, Answer, Phase, time.Time)) bool {
	var s Startup
	now := time.Unix(1, 0)
	for _, c := range story {
		now = now.Add(5 * time.Second)
		answer, ok := map[rune]Answer{'x': Gone, 'B': Gone, '_': Silent, '.': OK}[c]
		if !ok {
			answer = NotReady
		}
		observe(&s, answer, map[rune]Phase{'B': Breaking, 'F': Forbidding, 'L': Loading, 'H': Finishing, 'r': Started}[c], now)
	}
	return s.Holds(now)
}

func TestStartupAndItsMutants(t *testing.T) {
	long := func(letter string) string { return strings.Repeat(letter, int(longStart/(5*time.Second))) }
	broken := func(observe func(*Startup, Answer, Phase, time.Time)) string {
		for rule, c := range map[string]struct {
			story string
			holds bool
		}{
			"a server is asked first":                   {"", true},
			"a ready one serves":                        {".", false},
			"so does an unready one that has started":   {"xFr", false},
			"and one that has become slow":              {".__", false},
			"the next process is not trusted":           {"." + long("x") + "xx", true},
			"a restart between two probes":              {".F", true},
			"it listens, and waits for etcd":            {".x" + long("_"), true},
			"it cannot read the RBAC rules":             {".x" + long("F"), true},
			"a new balancer meets a large cluster":      {long("L"), true},
			"each phase has its own time":               {".x" + long("L") + "HH", true},
			"a webhook blocks the hooks":                {".xFLHHH", false},
			"a cache never fills":                       {".xL" + long("L"), false},
			"probes never get an answer":                {"___", false},
			"the checks have no permission":             {"FFF", false},
			"every check breaks off":                    {"BBB", false},
			"a process dies during a check":             {".B", true},
			"which is no failed start":                  {".Bx" + long("F"), true},
			"one broken check, and an overload":         {".B__", false},
			"a proxy accepts for a server that is down": {".BBBF", true},
			"it goes back and forth":                    {"HFH", false},
			"each attempt begins with a wait":           {".xHHHxFF", true},
			"but is reached before it exits again":      {".xLLx_xLLL", false},
			"a success makes up for earlier failures":   {"xLx.x" + long("F"), true},
		} {
			if holdsAfter(c.story, observe) != c.holds {
				return rule
			}
		}
		return ""
	}
	if rule := broken((*Startup).Observe); rule != "" {
		t.Errorf("broken: %s", rule)
	}
	for name, change := range map[string]func(s *Startup, a *Answer, p *Phase, now time.Time){
		"any answer ends the start": func(_ *Startup, a *Answer, p *Phase, _ time.Time) {
			if *a == NotReady {
				*p = Started
			}
		},
		"the next process is the same": func(_ *Startup, a *Answer, _ *Phase, _ time.Time) {
			if *a == Gone {
				*a = Silent
			}
		},
		"who breaks a check does not listen": func(_ *Startup, _ *Answer, p *Phase, _ time.Time) {
			if *p == Breaking {
				*p = Unknown
			}
		},
		"every probe prolongs the wait": func(s *Startup, _ *Answer, _ *Phase, now time.Time) { s.since = now },
		"failed starts are forgotten":   func(s *Startup, _ *Answer, _ *Phase, _ time.Time) { s.failed = false },
	} {
		if broken(func(s *Startup, a Answer, p Phase, now time.Time) { change(s, &a, &p, now); s.Observe(a, p, now) }) == "" {
			t.Errorf("not caught: %s", name)
		}
	}
}
