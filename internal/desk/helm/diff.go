package helm

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/addons/applier"
	"github.com/hactl/hactl/internal/ops/addon"
)

// objects are those of a release. A Ref has a namespace only if it is not the release's.
type objects map[addons.Ref]*unstructured.Unstructured

func parse(text []byte, namespace string) (objects, error) {
	all := objects{}
	var add func(runtime.Object) error
	add = func(item runtime.Object) error {
		o, _ := item.(*unstructured.Unstructured)
		if o.IsList() {
			return o.EachListItem(add)
		}
		ref := addons.RefOf(o)
		if ref.Namespace == namespace {
			ref.Namespace = ""
		}
		if data := secretData(o); data != nil {
			o.Object["data"] = data
			delete(o.Object, "stringData")
		}
		all[ref] = o
		return nil
	}
	docs, err := documents(text)
	for _, doc := range docs {
		err = cmp.Or(err, add(&unstructured.Unstructured{Object: doc}))
	}
	return all, err
}

func (all objects) refs() []addons.Ref {
	return slices.SortedFunc(maps.Keys(all), func(a, b addons.Ref) int { return cmp.Compare(a.String(), b.String()) })
}

// secretData returns a copy of a Secret's data as the API server stores it; nil for anything else.
func secretData(o *unstructured.Unstructured) map[string]any {
	if o == nil || o.GetKind() != "Secret" {
		return nil
	}
	all := map[string]any{}
	data, _ := o.Object["data"].(map[string]any)
	maps.Copy(all, data)
	plain, _ := o.Object["stringData"].(map[string]any)
	for key, value := range plain {
		all[key] = base64.StdEncoding.EncodeToString(fmt.Append(nil, value))
	}
	return all
}

// changedKeys returns the keys that two versions of a Secret both have, with different values.
func changedKeys(before, after *unstructured.Unstructured) []string {
	old, next := secretData(before), secretData(after)
	maps.DeleteFunc(next, func(key string, value any) bool { return old[key] == nil || reflect.DeepEqual(old[key], value) })
	return slices.Sorted(maps.Keys(next))
}

// compare adds the changes from one set of objects to another.
func (p *Plan) compare(before, after objects) {
	both := objects{}
	maps.Copy(both, before)
	maps.Copy(both, after)
	for _, ref := range both.refs() {
		old, next := before[ref], after[ref]
		if reflect.DeepEqual(old, next) {
			continue
		}
		c := addon.Change{Ref: ref, Action: applier.Delete, Diff: addon.Unified(masked(old, nil), masked(next, changedKeys(old, next)))}
		switch {
		case old == nil:
			c.Action = applier.Create
		case next != nil:
			c.Action = applier.Update
		case old.GetAnnotations()["helm.sh/resource-policy"] == "keep":
			c.Action, c.Reason, c.Diff = applier.Keep, "helm.sh/resource-policy", ""
		case holdsData(old):
			p.risk("%s is deleted, with its data", ref)
		}
		p.Changes = append(p.Changes, c)
	}
}

func holdsData(o *unstructured.Unstructured) bool {
	claims, _, _ := unstructured.NestedString(o.Object, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted")
	return claims == "Delete" || slices.Contains([]string{"Namespace", "CustomResourceDefinition", "PersistentVolume", "PersistentVolumeClaim"}, o.GetKind())
}

// masked returns an object as YAML, without the values of a Secret.
func masked(o *unstructured.Unstructured, changed []string) string {
	if o == nil {
		return ""
	}
	fields := maps.Clone(o.Object)
	if data := secretData(o); data != nil {
		for key := range data {
			data[key] = "***"
		}
		for _, key := range changed {
			data[key] = "*** (changed)"
		}
		fields["data"] = data
	}
	text, _ := yaml.Marshal(fields) // it came from JSON
	return string(text)
}

// within returns a live value without the fields that the wanted one lacks, such as defaults.
func within(live, wanted any) any {
	switch have := live.(type) {
	case map[string]any:
		want, _ := wanted.(map[string]any)
		fields := map[string]any{}
		for key := range want {
			if have[key] != nil || want[key] == nil {
				fields[key] = within(have[key], want[key])
			}
		}
		return fields
	case []any:
		want, _ := wanted.([]any)
		items := slices.Clone(have)
		for i := range min(len(have), len(want)) {
			items[i] = within(have[i], want[i])
		}
		return items
	}
	return live
}

// otherOwner names the add-on or the other release that has a live object; empty: there is none.
func otherOwner(o *unstructured.Unstructured, id ID) string {
	if name := o.GetLabels()[addons.Label]; name != "" {
		return "add-on " + name
	}
	notes := o.GetAnnotations()
	if owner := (ID{notes["meta.helm.sh/release-namespace"], notes["meta.helm.sh/release-name"]}); owner.Name != "" && owner != id {
		return "release " + owner.String()
	}
	return ""
}
