package helm

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"

	"k8s.io/apimachinery/pkg/api/resource"
)

// parts returns a mapping's fields or a list's items, and their keys in order. An item's key is its name or, unless
// all items have their own names, its index.
func parts(value any) (byKey map[string]any, keys []string, named bool) {
	if fields, ok := value.(map[string]any); ok {
		return fields, slices.Sorted(maps.Keys(fields)), true
	}
	items, _ := value.([]any)
	for _, item := range items {
		fields, _ := item.(map[string]any)
		if name, _ := fields["name"].(string); name != "" && !slices.Contains(keys, name) {
			keys = append(keys, name)
		}
	}
	named = len(keys) == len(items)
	if !named {
		keys = nil
		for i := range items {
			keys = append(keys, strconv.Itoa(i))
		}
	}
	byKey = map[string]any{}
	for i, key := range keys {
		byKey[key] = items[i]
	}
	return byKey, keys, named
}

// leaves returns the values without parts by their paths, such as .spec.containers.web.image.
func leaves(value any) map[string]any {
	all := map[string]any{}
	var walk func(path string, value any)
	walk = func(path string, value any) {
		byKey, keys, _ := parts(value)
		if len(keys) == 0 {
			all[path] = value
		}
		for _, key := range keys {
			walk(path+"."+key, byKey[key])
		}
	}
	walk("", value)
	return all
}

func isEmpty(value any) bool {
	switch v := value.(type) {
	case map[string]any:
		return len(v) == 0
	case []any:
		return len(v) == 0
	}
	return value == nil || reflect.ValueOf(value).IsZero()
}

// quantity leaves out exponents: a large exponent takes very long to parse, and is rather part of a checksum.
var quantity = regexp.MustCompile(`^[\d.]+[a-zA-Z]{0,2}$`)

// same compares leaves as the API server stores them: without empty values, and with its own form of a quantity.
func same(a, b any) bool {
	if isEmpty(a) || isEmpty(b) {
		return isEmpty(a) == isEmpty(b)
	}
	x, errX := resource.ParseQuantity(quantity.FindString(fmt.Sprint(a)))
	y, errY := resource.ParseQuantity(quantity.FindString(fmt.Sprint(b)))
	if errX == nil && errY == nil {
		return x.Equal(y)
	}
	return reflect.DeepEqual(a, b)
}

// covers reports whether a live value has all that a manifest has given it.
func covers(live, given any) bool {
	have := leaves(live)
	for path, value := range leaves(given) {
		if !same(have[path], value) {
			return false
		}
	}
	return !isEmpty(given) || isEmpty(live)
}

// edited returns the paths at which the wanted value replaces a live value that none of the known manifests has set.
func edited(live, wanted any, known []any) []string {
	have, want := leaves(live), leaves(wanted)
	maps.DeleteFunc(want, func(path string, value any) bool {
		return value == nil || have[path] == nil || same(have[path], value)
	})
	for _, manifest := range known {
		given := leaves(manifest)
		maps.DeleteFunc(want, func(path string, _ any) bool { return given[path] != nil && same(have[path], given[path]) })
	}
	return slices.Sorted(maps.Keys(want))
}

// undone returns a live value, whose key is given, without what a failed revision has changed where the good revision
// and the next agree. Helm only compares those two, and so leaves such a change in place.
func undone(key string, live, failed, good, next any) any {
	if reflect.DeepEqual(failed, next) {
		return live
	}
	have, keys, liveIsNamed := parts(live)
	bad, _, failedIsNamed := parts(failed)
	old, _, _ := parts(good)
	want, wantedKeys, nextIsNamed := parts(next)
	_, isMapping := live.(map[string]any)
	isShared := slices.Contains([]string{"labels", "annotations", "data", "binaryData"}, key) // others add their own keys
	isAdded := isMapping && next == nil && !isShared                                          // with its defaults, as a probe or a container is
	hasParts := len(keys) > 0 && liveIsNamed && failedIsNamed && nextIsNamed
	if isAdded || !hasParts {
		if reflect.DeepEqual(good, next) && covers(live, failed) {
			return next
		}
		return live
	}
	fields, items := map[string]any{}, []any{}
	for _, key := range slices.Concat(keys, wantedKeys) {
		if value := undone(key, have[key], bad[key], old[key], want[key]); value != nil && fields[key] == nil {
			fields[key], items = value, append(items, value)
		}
	}
	if isMapping {
		return fields
	}
	return items
}
