package plan

import (
	"strings"
	"testing"
)

func TestPruningNamesTheVolumesThatCannotMove(t *testing.T) {
	w := running(t)
	w.Cluster.Workers, w.Prune = w.Cluster.Workers[:1], true
	w.Claims = map[string][]string{"w1": {"shop/cache"}, "w2": {"shop/db"}}
	p, err := Make(*w)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{p.Question, strings.Join(p.Notes, "\n")} {
		if !strings.Contains(text, "shop/db") || strings.Contains(text, "shop/cache") {
			t.Errorf("it says %q", text)
		}
	}
}
