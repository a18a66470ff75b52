package pool

import (
	"strings"
	"testing"
	"time"
	"unicode"
)

// A story has a word for each second, with a letter for each backend: its generation, in upper case if
// it is ready. The balancer begins in a.
var allegiances = map[string]struct{ story, want string }{
	"a master was recovered behind a cut":     {"AAA " + strings.Repeat("aAA ", 20) + strings.Repeat("BAA ", 20), "a"},
	"two of them were":                        {"AAA " + strings.Repeat("BBA ", 20), "a"},
	"its own cluster then has an outage":      {"AAA BAA " + strings.Repeat("Baa ", 60), "a"},
	"an election while the other one appears": {"AAA aaa " + strings.Repeat("Baa ", 5), "a"},
	"the other one answers first after a cut": {"AAA " + strings.Repeat("aaa ", 60) + "Baa Baa BAA", "a"},
	"a recovery":                        {"AAA " + strings.Repeat("aaa ", 20) + strings.Repeat("Baa ", 4), "b"},
	"its own cluster was given up":      {"AAA BAA Baa BBb", "b"},
	"a recovery after a repaired split": {"AAA BAA AAA " + strings.Repeat("Baa ", 20), "b"},
	"it starts during a split":          {"BBA BBA", "b"},
}

func follow(story string, mistake func(*GenerationChoice)) string {
	a := GenerationChoice{Generation: "a"}
	now, seen := time.Unix(1, 0), make([]Sighting, 3)
	for word := range strings.FieldsSeq(story) {
		for i, letter := range word {
			was := seen[i]
			seen[i] = Sighting{Generation: string(unicode.ToLower(letter))}
			if unicode.IsUpper(letter) {
				if seen[i].ReadySince = was.ReadySince; was.ReadySince.IsZero() || was.Generation != seen[i].Generation {
					seen[i].ReadySince = now
				}
			}
		}
		mistake(&a)
		a.Observe(seen, true, now)
		now = now.Add(time.Second)
	}
	return a.Generation
}

func TestAllegiance(t *testing.T) {
	for name, tt := range allegiances {
		if got := follow(tt.story, func(*GenerationChoice) {}); got != tt.want {
			t.Errorf("%s: it serves %s, want %s", name, got, tt.want)
		}
	}
}

func TestAllegianceMutants(t *testing.T) {
	for what, mistake := range map[string]func(*GenerationChoice){
		"it follows the majority": func(a *GenerationChoice) { a.Chosen = false },
		"it forgets a split":      func(a *GenerationChoice) { a.split = false },
		"it does not wait":        func(a *GenerationChoice) { a.served = time.Unix(-100, 0) },
	} {
		noticed := false
		for _, tt := range allegiances {
			noticed = noticed || follow(tt.story, mistake) != tt.want
		}
		if !noticed {
			t.Errorf("no story fails if %s", what)
		}
	}
}
