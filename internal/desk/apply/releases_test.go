package apply

import (
	"testing"

	"github.com/hactl/hactl/internal/ops/addon"
)

func TestAReleaseAndItsCRDsAreOneEntry(t *testing.T) {
	change := []addon.Change{{}}
	r := Result{Addons: []addon.Result{{Name: "earlier"}, {Name: "db", Changes: change}, {Name: "db", Changes: change, Release: &addon.Release{}}}}
	r.joinAddons(1)
	r.joinAddons(1)
	if len(r.Addons) != 2 || r.Addons[1].Release == nil || len(r.Addons[1].Changes) != 2 {
		t.Errorf("%+v", r.Addons)
	}
}
