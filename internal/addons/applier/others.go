package applier

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
)

// claims has the objects that each enabled add-on wants, as its manifests name them.
type claims map[string][]addons.Ref

// others returns the claims of the other add-ons. It reads them once in a pass. One that cannot be read
// claims its inventory.
func (p *pass) others(ctx context.Context) (claims, error) {
	if p.claims != nil {
		return p.claims, nil
	}
	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	all, err := p.store.List(ctx)
	if err != nil {
		return nil, etcdError{err}
	}
	found := claims{}
	for _, a := range all {
		unwanted := a.Err == nil && !a.Wanted()
		if a.Name == p.Name || unwanted {
			continue
		}
		objects, err := p.store.Objects(ctx, a.Record)
		for _, o := range objects {
			found[a.Name] = append(found[a.Name], addons.RefOf(o))
		}
		if a.Err != nil || errors.Is(err, addons.ErrUnreadable) {
			var inv addons.Inventory
			if inv, err = p.store.Inventory(ctx, a.Name); errors.Is(err, addons.ErrUnreadable) {
				err = nil
			}
			found[a.Name] = inv.Objects
		}
		if err != nil {
			return nil, etcdError{err}
		}
	}
	p.claims = found
	return found, nil
}

func (c claims) wants(addon string, ref addons.Ref) bool {
	return slices.ContainsFunc(c[addon], func(r addons.Ref) bool { return names(r, ref) })
}

// names reports whether written, which may lack a namespace or have a needless one, means the object ref.
func names(written, ref addons.Ref) bool {
	sameNamespace := ref.Namespace == "" || ref.Namespace == cmp.Or(written.Namespace, "default")
	return kindOf(written) == kindOf(ref) && written.Name == ref.Name && sameNamespace
}

// heir returns an add-on that wants the object; empty: none.
func (c claims) heir(ref addons.Ref) string {
	return c.first(func(r addons.Ref) bool { return names(r, ref) })
}

// dependent returns an add-on with objects that deleting this namespace or CRD would delete; empty: none.
func (c claims) dependent(live *unstructured.Unstructured) string {
	stage := stageOf(addons.RefOf(live))
	return c.first(func(r addons.Ref) bool {
		inNamespace := stage == namespaces && r.Namespace == live.GetName()
		ofKind := stage == definitions && kindOf(r) == definedBy(live)
		return inNamespace || ofKind
	})
}

func (c claims) first(has func(addons.Ref) bool) string {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if slices.ContainsFunc(c[name], has) {
			return name
		}
	}
	return ""
}
