package compat

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// Fields are the fields of a JSON text by their paths, such as masters[].name, with the kinds of
// their values.
type Fields map[string]string

// FieldsOf returns the fields of a JSON text.
func FieldsOf(text string) (Fields, error) {
	var v any
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		return nil, err
	}
	f := Fields{}
	f.add("", v)
	return f, nil
}

func (f Fields) add(path string, v any) {
	switch v := v.(type) {
	case nil:
	case map[string]any:
		f[path] = "object"
		for name, sub := range v {
			f.add(strings.TrimPrefix(path+"."+name, "."), sub)
		}
	case []any:
		f[path] = "array"
		for _, sub := range v {
			f.add(path+"[]", sub)
		}
	case string:
		f[path] = "string"
	case float64:
		f[path] = "number"
	case bool:
		f[path] = "bool"
	}
}

// FieldsOfType returns the fields that values like v can have in JSON; * stands for any name.
func FieldsOfType(v any) Fields {
	f := Fields{}
	f.addType("", reflect.TypeOf(v))
	return f
}

func (f Fields) addType(path string, t reflect.Type) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case t.Implements(reflect.TypeFor[json.Marshaler]()) || reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()):
		if text, err := json.Marshal(reflect.New(t).Interface()); err == nil {
			if own, err := FieldsOf(string(text)); err == nil {
				f[path] = own[""]
			}
		}
		return
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		f[path] = "string"
		return
	}
	switch t.Kind() {
	case reflect.Struct:
		if _, there := f[path]; !there {
			f[path] = "object"
		}
		for field := range t.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			switch {
			case name == "-" || !field.IsExported() && !field.Anonymous:
			case name == "" && field.Anonymous:
				f.addType(path, field.Type)
			default:
				f.addType(strings.TrimPrefix(path+"."+cmp.Or(name, field.Name), "."), field.Type)
			}
		}
	case reflect.Map:
		f[path] = "object"
		f.addType(strings.TrimPrefix(path+".*", "."), t.Elem())
	case reflect.Slice, reflect.Array:
		f[path] = "array"
		f.addType(path+"[]", t.Elem())
	case reflect.String:
		f[path] = "string"
	case reflect.Bool:
		f[path] = "bool"
	default:
		f[path] = "number"
	}
}

// RecordedFields returns the fields that the JSON of each command had in the first release.
func RecordedFields() map[string]Fields {
	all := map[string]Fields{}
	for _, line := range lines("fields.txt") {
		f := strings.Split(line, "\t")
		if all[f[0]] == nil {
			all[f[0]] = Fields{}
		}
		all[f[0]][f[1]] = f[2]
	}
	return all
}

// Lost lists the fields of f that are missing in now, or that have another kind there.
func (f Fields) Lost(now Fields) []string {
	var lost []string
	for _, path := range slices.Sorted(maps.Keys(f)) {
		switch kind := now.kind(path); kind {
		case f[path]:
		case "":
			lost = append(lost, "no field "+path)
		default:
			lost = append(lost, fmt.Sprintf("%s is %s, was %s", path, kind, f[path]))
		}
	}
	return lost
}

// kind returns the kind of the values at path; empty if there is no such field.
func (f Fields) kind(path string) string {
	if kind, there := f[path]; there {
		return kind
	}
	longest, kind := 0, ""
	for pattern, k := range f {
		if len(pattern) > longest && strings.Contains(pattern, "*") && matches(pattern, path) {
			longest, kind = len(pattern), k
		}
	}
	return kind
}

func matches(pattern, path string) bool {
	expression := strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".+")
	return regexp.MustCompile("^" + expression + "$").MatchString(path)
}
