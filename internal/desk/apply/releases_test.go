package apply

import (
	"io"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/desk/helm"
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

func TestTheReleasesQuestionPrecedesItsCRDs(t *testing.T) {
	r := &releases{Config: &Config{Progress: io.Discard, Confirm: func(string) (bool, error) { return false, nil }}, result: &Result{}}
	r.client = &helm.Client{}
	p := &helm.Plan{Result: addon.Result{Release: &addon.Release{Risks: []string{"a claim is deleted"}}}}
	if _, err := r.changeCRDs(t.Context(), "db", helm.Findings{CRDs: &helm.CRDs{}, Plan: p}); exitcode.Of(err) != exitcode.Refused || r.result.Changed {
		t.Errorf("%v; changed: %v", err, r.result.Changed)
	}
}
