package addon

import (
	"context"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/test/must"
)

// forbidden returns the first change that was stored although it must not be; empty: none.
func (c *cluster) forbidden() string {
	no := func() bool { return false }
	meanwhile := func() bool {
		_, err := c.store.Update(c.Context(), "shop", nil, func(s *addons.Spec) error { s.Policy = addons.LeaveAlone; return nil })
		return err == nil
	}
	for _, k := range []struct {
		what   string
		action applier.Action
		wish   wish
		dryRun bool
		answer func() bool
	}{
		{"a refused object", applier.Refused, enabled, false, no},
		{"a dry run", applier.Update, enabled, true, no},
		{"a declined deletion", applier.Delete, enabled, false, no},
		{"a declined replacement", applier.Recreate, enabled, false, no},
		{"a declined removal", applier.Keep, removed, false, no},
		{"what was not reviewed", applier.Delete, disabled, false, meanwhile},
	} {
		c.changes, c.answer = []applier.Change{{Action: k.action}}, k.answer
		_, _ = c.do(k.wish, "", Options{DryRun: k.dryRun, Policy: addons.CreateOnce}) // only what it stores counts
		if a, err := c.store.Get(c.Context(), "shop"); err != nil {
			c.Fatal(err)
		} else if a.Policy == addons.CreateOnce {
			return k.what
		}
	}
	return ""
}

// frozen is a store that always lists what it listed first.
type frozen struct {
	store
	first []addons.Addon
}

func (f *frozen) List(ctx context.Context) (_ []addons.Addon, err error) {
	if f.first == nil {
		f.first, err = f.store.List(ctx)
	}
	return f.first, err
}

func TestReviewMutants(t *testing.T) {
	overlook := func(action applier.Action) func(*session) {
		return func(s *session) {
			dryRun := s.dryRun
			s.dryRun = func(ctx context.Context, spec addons.Spec, objects []*unstructured.Unstructured) ([]applier.Change, error) {
				changes, err := dryRun(ctx, spec, objects)
				return slices.DeleteFunc(changes, func(c applier.Change) bool { return c.Action == action }), err
			}
		}
	}
	c := newCluster(t)
	for name, m := range map[string]struct {
		mutate func(*session)
		stores string
	}{
		"none":                              {nil, ""},
		"the server refuses nothing":        {overlook(applier.Refused), "a refused object"},
		"a dry run is a run":                {func(s *session) { s.DryRun = false }, "a dry run"},
		"pruning deletes nothing":           {overlook(applier.Delete), "a declined deletion"},
		"replacing deletes nothing":         {overlook(applier.Recreate), "a declined replacement"},
		"any answer is yes":                 {func(s *session) { s.Confirm = func(string) (bool, error) { return true, nil } }, "a declined deletion"},
		"nothing changes during a question": {func(s *session) { s.store = &frozen{store: s.store} }, "what was not reviewed"},
	} {
		c.changes, c.mutate = nil, nil
		must.Get(c.do(enabled, web, Options{Policy: addons.Managed}))(t)
		c.mutate = m.mutate
		if got := c.forbidden(); got != m.stores {
			t.Errorf("mutant %q stores %q, want %q", name, got, m.stores)
		}
	}
}
