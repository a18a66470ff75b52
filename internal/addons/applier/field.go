package applier

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utiljson "k8s.io/apimachinery/pkg/util/json"
)

// pair is a field of a manifest, with the same field of the object that exists.
type pair struct {
	pointer    string // a JSON pointer into the manifest
	want, live any    // live is nil if the object lacks the field
	owners     []owner
}

// owner is a field manager, with the part of its managedFields that is at a pair.
type owner struct {
	manager string
	fields  map[string]any // empty: it owns all below
}

// dropped is the value of a field that edit leaves out.
type dropped struct{}

// edit returns a copy of want. change sees each field before those below it, and either returns done with the
// field's new value, or lets edit descend.
func edit(want, live *unstructured.Unstructured, change func(pair) (value any, done bool)) *unstructured.Unstructured {
	root := pair{want: want.Object, live: live.Object}
	for _, entry := range live.GetManagedFields() {
		var fields map[string]any
		if entry.FieldsV1 != nil && json.NewDecoder(entry.FieldsV1.GetRawReader()).Decode(&fields) == nil && len(fields) > 0 {
			root.owners = append(root.owners, owner{entry.Manager, fields})
		}
	}
	edited, _ := root.edit(change).(map[string]any)
	return (&unstructured.Unstructured{Object: edited}).DeepCopy()
}

var escapeKey = strings.NewReplacer("~", "~0", "/", "~1")

func (f pair) edit(change func(pair) (any, bool)) any {
	if value, done := change(f); done {
		return value
	}
	switch want := f.want.(type) {
	case map[string]any:
		live, _ := f.live.(map[string]any)
		edited := map[string]any{}
		for key, value := range want {
			below := f.below(escapeKey.Replace(key), value, live[key], func(fields map[string]any) any { return fields["f:"+key] })
			value = below.edit(change)
			if value != (dropped{}) {
				edited[key] = value
			}
		}
		return edited
	case []any:
		live, _ := f.live.([]any)
		edited := make([]any, len(want))
		for i, value := range want {
			same := counterpart(value, i, live)
			edited[i] = f.below(strconv.Itoa(i), value, same, func(fields map[string]any) any { return keyed(fields, same) }).edit(change)
		}
		return edited
	}
	return f.want
}

func (f pair) below(step string, want, live any, find func(fields map[string]any) any) pair {
	next := pair{pointer: f.pointer + "/" + step, want: want, live: live}
	for _, o := range f.owners {
		if fields, owns := find(o.fields).(map[string]any); owns || len(o.fields) == 0 {
			next.owners = append(next.owners, owner{o.manager, fields})
		}
	}
	return next
}

// counterpart returns the entry of a list that has the name of the manifest's entry i or, without names, its index.
func counterpart(entry any, i int, list []any) any {
	name := func(entry any) string {
		fields, _ := entry.(map[string]any)
		text, _ := fields["name"].(string)
		return text
	}
	if i < len(list) && name(list[i]) == name(entry) {
		return list[i]
	}
	if i := slices.IndexFunc(list, func(other any) bool { return name(other) == name(entry) }); i >= 0 && name(entry) != "" {
		return list[i]
	}
	return nil
}

// keyed returns what managedFields have about an entry of a list, which they name as in k:{"name":"web"}.
func keyed(fields map[string]any, entry any) any {
	values, _ := entry.(map[string]any)
next:
	for name, below := range fields {
		var key map[string]any
		if text, is := strings.CutPrefix(name, "k:"); !is || utiljson.Unmarshal([]byte(text), &key) != nil {
			continue
		}
		for k, v := range key {
			if !reflect.DeepEqual(values[k], v) {
				continue next
			}
		}
		return below
	}
	return nil
}

// ownedBy reports whether a manager of the field has a name that begins with one of the prefixes.
func (f pair) ownedBy(prefixes ...string) bool {
	return slices.ContainsFunc(f.owners, func(o owner) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(o.manager, prefix) })
	})
}

// matches reports whether the field is at a JSON pointer in which * stands for any one key or index.
func (f pair) matches(pattern string) bool {
	return slices.EqualFunc(strings.Split(pattern, "/"), strings.Split(f.pointer, "/"), func(want, key string) bool {
		wildcard := want == "*" && key != ""
		return want == key || wildcard
	})
}

// String is the pointer, and who has set the field.
func (f pair) String() string {
	if len(f.owners) == 0 {
		return f.pointer
	}
	return fmt.Sprintf("%s (set by %s)", f.pointer, f.owners[0].manager)
}
