package helm

import (
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
)

// hook is a chart's hook, as helm prints it.
type hook struct {
	Kind, Name, Manifest string
	Events               []string
	objects              objects
}

func (h hook) String() string { return h.Kind + " " + h.Name }

func (h hook) runsAt(event string) bool {
	return slices.Contains(h.Events, "pre-"+event) || slices.Contains(h.Events, "post-"+event)
}

// hooksAt returns those that run before or after an event.
func (r revision) hooksAt(event string) []hook {
	return slices.DeleteFunc(slices.Clone(r.Hooks), func(h hook) bool { return !h.runsAt(event) })
}

// addHooks adds the hooks, and what happens to the objects that have their names. Whoever owns such an object, helm
// deletes it, before the hook by default and otherwise afterwards. Helm 4 writes over a CRD instead.
func (p *Plan) addHooks(r *review) {
	for _, h := range r.hooks {
		p.remark("run the hook %s", h)
		for _, ref := range h.objects.refs() {
			live, wanted := r.live[ref], h.objects[ref]
			if live == nil {
				continue
			}
			if ref.Kind == crdKind {
				p.change(ref, applier.Update, "a hook", shaped(live, wanted), wanted)
			} else {
				p.change(ref, applier.Recreate, "a hook", shaped(live, wanted), wanted)
				p.checkLoss(r, ref)
			}
			known := r.hookSecrets(ref, wanted)
			p.checkOverwrite(ref, live, wanted, known)
			lost := secretData(live)
			maps.DeleteFunc(lost, func(key string, _ any) bool { return secretData(wanted)[key] != nil || hasValue(known, live, key) })
			if len(lost) > 0 {
				p.risk("%s loses %s", ref, some(slices.Sorted(maps.Keys(lost))))
			}
			if live.GetAnnotations()["helm.sh/hook"] == "" && len(r.versions(ref)) == 0 {
				p.risk("a hook replaces %s, which the release has not made", ref)
			}
		}
	}
}

// hookSecrets returns a Secret as the hooks of the release's revisions have it; nothing if the chart generates its values.
func (r *review) hookSecrets(ref addons.Ref, wanted *unstructured.Unstructured) (known []*unstructured.Unstructured) {
	isSame := func(h hook) bool {
		return h.objects[ref] != nil && maps.Equal(secretData(h.objects[ref]), secretData(wanted))
	}
	if ref.Kind != "Secret" || !slices.ContainsFunc(r.again.Hooks, isSame) {
		return nil
	}
	for _, earlier := range append(slices.Collect(maps.Values(r.others)), r.current) {
		for _, h := range earlier.Hooks {
			if o := h.objects[ref]; o != nil {
				known = append(known, o)
			}
		}
	}
	return known
}

// checkUpgradeHooks names the passwords in use that the hooks of later upgrades would replace.
func (p *Plan) checkUpgradeHooks(r *review) {
	for _, h := range r.next.hooksAt(Upgrade) {
		for _, ref := range h.objects.refs() {
			for _, key := range changedKeys(r.live[ref], h.objects[ref]) {
				p.risk("%s gets another %s at each upgrade; to keep the one in use, set it in the values", ref, key)
			}
		}
	}
}
