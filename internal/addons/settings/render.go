package settings

import (
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/base/etcdrecord"
	"github.com/hactl/hactl/internal/config"
)

// render brings the records of the built-in add-ons up to date, if that is due.
func (s *Settings) render(ctx context.Context) error {
	for {
		if err := s.renderOnce(ctx); !errors.Is(err, addons.ErrChanged) && !errors.Is(err, etcdrecord.ErrChanged) {
			return err
		}
	}
}

// renderOnce first notes its versions in the state, and writes each record only while the state stays so.
// So a slow master cannot overwrite what another has rendered since, and any can finish for one that died.
func (s *Settings) renderOnce(ctx context.Context) error {
	st, revision, err := s.read(ctx)
	if err != nil || st.Serial == 0 {
		return err
	}
	members, err := s.members(ctx)
	if err != nil {
		return err
	}
	with, due := st.due(s.own, members)
	if !due {
		return nil
	}
	c, err := st.cluster(with)
	if err != nil {
		return err
	}
	if st.Changed || st.Complete || st.Rendered != with {
		st.Changed, st.Complete, st.Rendered = false, false, with
		if revision, err = s.write(ctx, st, revision); err != nil {
			return err
		}
	}
	var failed []error
	for _, name := range builtin.Names() {
		if err := renderAddon(ctx, s.Store.While(key, revision), name, c, st); errors.Is(err, addons.ErrChanged) {
			return err
		} else if err != nil {
			failed = append(failed, fmt.Errorf("add-on %s: %w", name, err))
		}
	}
	if len(failed) > 0 {
		return errors.Join(failed...)
	}
	st.Complete = true
	clear(st.Requests)
	_, err = s.write(ctx, st, revision)
	return err
}

// renderAddon writes one record. If the add-on cannot be rendered, it keeps its objects.
func renderAddon(ctx context.Context, store *addons.Store, name string, c *config.Cluster, st state) error {
	old, err := store.Get(ctx, name)
	exists := err == nil
	switch {
	case !exists && !errors.Is(err, addons.ErrNotFound):
		return err
	case !exists && !st.enabled(name):
		return nil
	case exists && old.Err == nil && !old.BuiltIn && addons.SharedName(name) && st.enabled(name):
		return fmt.Errorf("one of your own has this name: "+
			"hactl addon rm %s --prune none keeps its objects, which you can then apply under another name with --take-over", name)
	case exists && old.Err == nil && !old.BuiltIn:
		return nil // a user's, from before a release that has one of this name
	}
	var objects []*unstructured.Unstructured
	var outdated string
	if st.enabled(name) {
		if objects, err = builtin.Render(name, c); err == nil {
			err = addons.Check(objects)
		}
		if err != nil && !exists {
			return err
		} else if err != nil {
			objects, outdated = nil, err.Error()
		}
	}
	_, err = store.Update(ctx, name, objects, func(spec *addons.Spec) error {
		if request, asked := st.Requests[name]; asked {
			*spec = request
		} else if !old.Enabled && !st.enabled(name) {
			spec.Prune, spec.Consent = old.Prune, old.Consent // it may not have been carried out yet
		} else if old.Enabled && st.enabled(name) {
			spec.Adopt, spec.Consent = old.Adopt, old.Consent
		}
		spec.BuiltIn, spec.Enabled, spec.Removed, spec.Outdated = true, st.enabled(name), false, outdated
		return nil
	})
	return err
}
