package plan

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

func TestPruningNamesTheVolumesThatCannotMove(t *testing.T) {
	w := running(t)
	w.Cluster.Workers, w.Prune = w.Cluster.Workers[:1], true
	w.Claims = map[string][]string{"w1": {"shop/cache"}, "w2": {"shop/db"}}
	p := must.Get(Make(*w))(t)
	for _, text := range []string{p.Question, strings.Join(p.Notes, "\n")} {
		if !strings.Contains(text, "shop/db") || strings.Contains(text, "shop/cache") {
			t.Errorf("it says %q", text)
		}
	}
}

func TestChangesThatHarmApplicationsAreNoted(t *testing.T) {
	for want, change := range map[string]func(*Input){
		"shop/db are on m2, which will take no new pods": func(w *Input) {
			w.change(func(f *Facts) { f.Config.MastersAsNodes = config.MastersSchedulable }, "m1", "m2", "m3")
			w.Cluster.MastersAsNodes = config.MastersTainted
			w.Claims = map[string][]string{w.LosingPods()[1]: {"shop/db"}}
		},
		"needs port 7472":                      func(w *Input) { w.Cluster.Addons.LoadBalancer.Addresses = []string{"10.0.0.50"} },
		"local ones on w2 cannot be ruled out": func(w *Input) { w.Cluster.Workers, w.Prune, w.ClaimsUnknown = w.Cluster.Workers[:1], true, true },
	} {
		w := running(t)
		change(w)
		p := must.Get(Make(*w))(t)
		if !strings.Contains(strings.Join(p.Notes, "\n"), want) {
			t.Errorf("no %q in %q", want, p.Notes)
		}
	}
}

// Only a user at a terminal is asked, so scripts work as before.
func TestKeepingVolumesForLessTimeNeedsConsent(t *testing.T) {
	for keep, want := range map[time.Duration]int{0: 1, time.Minute: 1, time.Hour: 0, 2 * time.Hour: 0} {
		w := running(t)
		w.change(func(f *Facts) { f.Config.Addons.Storage.KeepDeleted = time.Hour }, "m1", "m2", "m3")
		w.Cluster.Addons.Storage.KeepDeleted = keep
		if p, err := Make(*w); err != nil || len(p.Warnings) != want || (p.Caution != "") != (want > 0) || p.Question != "" {
			t.Errorf("from 1h to %v: %+v, %v", keep, p, err)
		}
		w.Cluster.Workers, w.Prune = w.Cluster.Workers[:1], true
		if p, err := Make(*w); err != nil || strings.Count(p.Question, "kept volumes") != want {
			t.Errorf("from 1h to %v, while a worker is removed: %+v, %v", keep, p, err)
		}
	}
}
