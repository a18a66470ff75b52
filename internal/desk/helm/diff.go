package helm

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/addons"
)

// objects are those of a release. A Ref has a namespace only if it is not the release's.
type objects map[addons.Ref]*unstructured.Unstructured

func parse(text []byte, namespace string) (objects, error) {
	docs, err := documents(text)
	if err != nil {
		return nil, err
	}
	return objectsIn(docs, namespace)
}

func objectsIn(docs []map[string]any, namespace string) (_ objects, err error) {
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
	for key, value := range data { // null is an empty value, and base64 may be wrapped
		all[key] = strings.Join(strings.Fields(fmt.Sprint(cmp.Or(value, ""))), "")
	}
	plain, _ := o.Object["stringData"].(map[string]any)
	for key, value := range plain {
		all[key] = base64.StdEncoding.EncodeToString(fmt.Append(nil, cmp.Or(value, "")))
	}
	return all
}

// changedKeys returns the keys that two versions of a Secret both have, with different values.
func changedKeys(before, after *unstructured.Unstructured) []string {
	old, next := secretData(before), secretData(after)
	maps.DeleteFunc(next, func(key string, value any) bool { return old[key] == nil || reflect.DeepEqual(old[key], value) })
	return slices.Sorted(maps.Keys(next))
}

func holdsData(o *unstructured.Unstructured) bool {
	claims, _, _ := unstructured.NestedString(o.Object, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted")
	return claims == "Delete" || slices.Contains([]string{"Namespace", crdKind, "PersistentVolume", "PersistentVolumeClaim"}, o.GetKind())
}

// masked returns an object as YAML, without the values of a Secret.
func masked(o *unstructured.Unstructured, changed []string) string {
	if o == nil {
		return ""
	}
	fields := runtime.DeepCopyJSON(o.Object)
	unstructured.RemoveNestedField(fields, "metadata", "annotations", corev1.LastAppliedConfigAnnotation) // it repeats the values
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

// shaped returns a live object with only the fields that the wanted object has.
func shaped(live, wanted *unstructured.Unstructured) *unstructured.Unstructured {
	fields, _ := within(live.Object, wanted.Object).(map[string]any)
	return &unstructured.Unstructured{Object: fields}
}

// within returns a live value without the fields that the wanted value lacks, such as defaults.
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
	if owner := ownerOf(o); owner.Name != "" && owner != id {
		return "release " + owner.String()
	}
	return ""
}

// The annotations by which helm knows a release's objects.
const (
	ownerNamespace = "meta.helm.sh/release-namespace"
	ownerName      = "meta.helm.sh/release-name"
)

func ownerOf(o *unstructured.Unstructured) ID {
	return ID{o.GetAnnotations()[ownerNamespace], o.GetAnnotations()[ownerName]}
}
