package helm

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/addon"
)

const crdKind = "CustomResourceDefinition"

// CRDs is a change of the objects in a chart's crds directories, which precedes the release's. hactl makes it, because
// Helm 4 writes over those that exist, an upgrade ignores them, and a dry run fails without them.
type CRDs struct {
	Changes []addon.Change
	Lossy   bool // existing objects lose fields, as the changes' reasons say

	id             ID
	create, update objects
	outdated       map[schema.GroupKind]outdatedCRD
}

// outdatedCRD is a CRD that stays, although it lacks some of the chart's fields.
type outdatedCRD struct {
	warning string
	lacking []string // see fieldsOnlyIn
}

// setsAny reports whether an object sets any of the fields that fieldsOnlyIn has returned.
func setsAny(o *unstructured.Unstructured, fields []string) bool {
	byVersion := map[string]any{o.GroupVersionKind().Version: o.Object}
	return slices.ContainsFunc(fields, func(field string) bool { return sets(byVersion, strings.Split(field, ".")) })
}

// sets reports whether a value has something at the path of a schema's field.
func sets(value any, path []string) bool {
	if len(path) == 0 {
		return value != nil
	}
	byKey, keys, _ := parts(value)
	_, isList := value.([]any)
	return slices.ContainsFunc(keys, func(key string) bool {
		matches := key == path[0] || isList || path[0] == "additionalProperties"
		return matches && sets(byKey[key], path[1:])
	})
}

func (c Client) planCRDs(ctx context.Context, s *Spec) (*CRDs, error) {
	p := &CRDs{id: s.ID, create: objects{}, update: objects{}, outdated: map[schema.GroupKind]outdatedCRD{}}
	if s.onlyCRDs == "" || s.CRDs == config.SkipCRDs {
		return p, nil
	}
	// Helm knows which subcharts the values turn off.
	args := []string{"template", s.Name, s.onlyCRDs, "--include-crds", "--kube-version=" + c.Kubernetes}
	out, _, err := Run(ctx, nil, append(args, ValuesFlags(s.Values)...)...)
	if err != nil {
		return p, err
	}
	wanted, err := parse(out, "")
	if err != nil {
		return p, fmt.Errorf("read the chart's crds: %w", err)
	}
	live, err := c.live(ctx, s.ID, wanted)
	if err != nil {
		return p, err
	}
	for _, ref := range wanted.refs() {
		p.add(s, ref, live[ref], wanted[ref])
	}
	return p, nil
}

func (p *CRDs) add(s *Spec, ref addons.Ref, live, wanted *unstructured.Unstructured) {
	if live == nil {
		wanted.SetNamespace(cmp.Or(ref.Namespace, s.Namespace)) // kubectl drops it if the kind has none
		p.create[ref], p.Changes = wanted, append(p.Changes, addon.Change{Ref: ref, Action: applier.Create})
		return
	}
	wanted.SetNamespace(live.GetNamespace())
	delete(wanted.Object, "status") // generators write both, and the API server ignores them
	unstructured.RemoveNestedField(wanted.Object, "metadata", "creationTimestamp")
	if covers(live.Object, wanted.Object) && covers(versionsOf(wanted).Object, versionsOf(live).Object) {
		return
	}
	owner := otherOwner(live, s.ID)
	if s.CRDs == config.UpdateCRDs && owner == "" {
		have := shaped(live, wanted)
		if ref.Kind == crdKind { // the update may also remove fields
			have.Object["spec"] = live.Object["spec"]
		}
		change := addon.Change{Ref: ref, Action: applier.Update, Diff: addon.Unified(masked(have, nil), masked(wanted, nil))}
		if lost := fieldsOnlyIn(live, wanted); len(lost) > 0 {
			p.Lossy, change.Reason = true, "its objects lose "+some(lost)
		}
		p.update[ref], p.Changes = wanted, append(p.Changes, change)
	} else if lacking := fieldsOnlyIn(wanted, live); len(lacking) > 0 {
		way := "set crds: update in addons." + s.Entry
		if owner != "" {
			way = "update " + owner + ", which has it"
		}
		group, _, _ := unstructured.NestedString(wanted.Object, "spec", "group")
		kind, _, _ := unstructured.NestedString(wanted.Object, "spec", "names", "kind")
		const warning = "%s is older than the chart's, and lacks %s: %s; or, to leave it without a word, set crds: skip"
		p.outdated[schema.GroupKind{Group: group, Kind: kind}] = outdatedCRD{fmt.Sprintf(warning, ref, some(lacking), way), lacking}
	}
}

// warnings returns those about outdated CRDs, apart for the CRDs that would drop fields of the release's objects.
func (p *CRDs) warnings(release objects) (used, unused []string) {
	rest := maps.Clone(p.outdated)
	for _, ref := range release.refs() {
		if kind := (schema.GroupKind{Group: ref.Group, Kind: ref.Kind}); setsAny(release[ref], rest[kind].lacking) {
			used = append(used, rest[kind].warning)
			delete(rest, kind)
		}
	}
	for _, crd := range rest {
		unused = append(unused, crd.warning)
	}
	slices.Sort(unused)
	return used, unused
}

// WriteCRDs carries out their change, and waits until the API server serves them.
func (c Client) WriteCRDs(ctx context.Context, p *CRDs) error {
	err := c.write(ctx, p.id, p.create, "create") // it fails rather than overwrite a CRD that has appeared since
	if err == nil {
		err = c.write(ctx, p.id, p.update, "apply", "--server-side", "--force-conflicts", "--field-manager=helm")
	}
	created := maps.Clone(p.create)
	maps.DeleteFunc(created, func(ref addons.Ref, _ *unstructured.Unstructured) bool { return ref.Kind != crdKind })
	if err == nil && len(created) > 0 {
		_, err = c.Kubectl(ctx, created.names(""), "wait", "--filename=-", "--for=condition=Established", "--timeout=1m")
	}
	return err
}

// checkFields names the fields that a CRD among the templates or hooks takes from existing objects.
func (c Client) checkFields(ctx context.Context, p *Plan, live, wanted objects) {
	for _, ref := range wanted.refs() {
		if live[ref] == nil {
			continue
		}
		lost := fieldsOnlyIn(live[ref], wanted[ref])
		_, versions, _ := parts(versionsOf(wanted[ref]).Object["versions"]) // the API server refuses to drop a version that is stored
		for _, version := range versions {
			fields := slices.DeleteFunc(slices.Clone(lost), func(field string) bool { return !strings.HasPrefix(field+".", version+".") })
			if len(fields) == 0 {
				continue
			}
			all, err := c.query(ctx, nil, strings.Replace(ref.Name, ".", "."+version+".", 1), "--all-namespaces")
			if err != nil || slices.ContainsFunc(all.refs(), func(o addons.Ref) bool { return setsAny(all[o], fields) }) {
				p.risk("the objects of %s lose %s", ref, some(fields))
			}
		}
	}
}

// versionsOf returns the part of a CRD that has its schemas. It is empty for another object.
func versionsOf(o *unstructured.Unstructured) *unstructured.Unstructured {
	versions, _, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", "versions")
	if o.GetKind() != crdKind {
		versions = nil
	}
	return &unstructured.Unstructured{Object: map[string]any{"versions": versions}}
}

var (
	schemaField = regexp.MustCompile(`^\.versions\.(.*)\.(type|x-kubernetes-preserve-unknown-fields)$`)
	schemaWords = strings.NewReplacer(".schema.openAPIV3Schema", "", ".properties.", ".")
)

// fieldsOnlyIn returns the fields that one CRD allows and the other does not, such as v1.spec.host.
func fieldsOnlyIn(crd, other *unstructured.Unstructured) (fields []string) {
	others := leaves(versionsOf(other).Object)
	for path, value := range leaves(versionsOf(crd).Object) {
		if m := schemaField.FindStringSubmatch(path); m != nil && !isEmpty(value) && isEmpty(others[path]) {
			fields = append(fields, schemaWords.Replace(m[1]))
		}
	}
	slices.Sort(fields)
	return slices.Compact(fields)
}
