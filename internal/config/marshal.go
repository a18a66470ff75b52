package config

import (
	"bytes"
	_ "embed"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

//go:embed defaults.yaml
var defaultsYAML []byte

// DefaultsYAML returns a commented file with every field: with its default or, if it has none
// (name, masters), an example. The file is valid.
func DefaultsYAML() []byte { return bytes.Clone(defaultsYAML) }

// Marshal writes c as a file that Parse reads back as an equal Cluster. Equal Clusters give equal
// bytes, so that masters can compare theirs.
//
// A field that older releases do not know must not appear in a file that does not use it. So it
// is tagged omitempty, or omitdefault if its default is not the zero value in every format: then it
// is omitted if it has the default of both c's format and V1Alpha1.
func Marshal(c *Cluster) ([]byte, error) {
	return text(encode(reflect.ValueOf(*c), reflect.ValueOf(*Default()), reflect.ValueOf(*c.defaults())))
}

// AsWritten returns c as a machine reads it from Marshal's text: without the user's own add-ons, and with the
// defaults in place of empty values. Only that can equal what a machine has.
func (c *Cluster) AsWritten() *Cluster {
	text, err := Marshal(c)
	if d, written := decodeAll([]source{{data: text}}); err == nil && len(d.faults) == 0 {
		return written
	}
	return c
}

func text(n *yaml.Node) ([]byte, error) {
	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	if err := enc.Encode(n); err != nil {
		return nil, fmt.Errorf("marshal the configuration: %w", err)
	}
	return b.Bytes(), enc.Close()
}

// Brief is like Marshal, but omits defaults: a file for people.
func Brief(c *Cluster) ([]byte, error) {
	n, def := encode(reflect.ValueOf(*c)), encode(reflect.ValueOf(*c.defaults()))
	header := n.Content[:4] // always keep apiVersion and kind
	n.Content = append(slices.Clone(header), without(n.Content[4:], def)...)
	return text(n)
}

// without returns the pairs of a mapping that differ from those in def.
func without(pairs []*yaml.Node, def *yaml.Node) []*yaml.Node {
	var out []*yaml.Node
	for i := 0; i+1 < len(pairs); i += 2 {
		key, value := pairs[i], pairs[i+1]
		have := valueOf(def, key.Value)
		switch {
		case have == nil:
		case reflect.DeepEqual(value, have):
			continue
		case value.Kind == yaml.MappingNode && have.Kind == yaml.MappingNode:
			value = &yaml.Node{Kind: yaml.MappingNode, Content: without(value.Content, have)}
		}
		out = append(out, key, value)
	}
	return out
}

// encode is the inverse of decoder.value. It leaves out the fields tagged omitdefault that are
// the same in all of defaults, if any are given.
func encode(v reflect.Value, defaults ...reflect.Value) *yaml.Node {
	switch value := v.Interface().(type) {
	case time.Duration:
		return scalarNode("!!str", formatDuration(value))
	case Size, MasterNodes:
		return scalarNode("!!str", fmt.Sprint(value))
	}
	switch v.Kind() {
	case reflect.Float64:
		return numberNode(v.Float())
	case reflect.Pointer, reflect.Interface:
		return encode(v.Elem())
	case reflect.Struct:
		return encodeStruct(v, defaults)
	case reflect.Slice:
		n := &yaml.Node{Kind: yaml.SequenceNode}
		if v.Len() == 0 {
			n.Style = yaml.FlowStyle
		}
		for i := range v.Len() {
			n.Content = append(n.Content, encode(v.Index(i)))
		}
		return n
	case reflect.Map:
		n := &yaml.Node{Kind: yaml.MappingNode}
		keys := v.MapKeys()
		slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
		for _, key := range keys {
			n.Content = append(n.Content, scalarNode("!!str", key.String()), encode(v.MapIndex(key)))
		}
		return n
	case reflect.Int:
		return scalarNode("!!int", strconv.FormatInt(v.Int(), 10))
	case reflect.Bool:
		return scalarNode("!!bool", strconv.FormatBool(v.Bool()))
	default:
		return scalarNode("!!str", v.String())
	}
}

func encodeStruct(v reflect.Value, defaults []reflect.Value) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	for _, field := range yamlFields(v.Type()) {
		f := v.FieldByIndex(field.Index)
		below, isDefault := make([]reflect.Value, len(defaults)), len(defaults) > 0
		for i, def := range defaults {
			below[i] = def.FieldByIndex(field.Index)
			bothEmpty := empty(f) && empty(below[i])
			if !bothEmpty && !reflect.DeepEqual(f.Interface(), below[i].Interface()) {
				isDefault = false
			}
		}
		omitEmpty, omitDefault := field.option == "omitempty" && empty(f), field.option == "omitdefault" && isDefault
		if omitEmpty || omitDefault {
			continue
		}
		n.Content = append(n.Content, scalarNode("!!str", field.key), encode(f, below...))
	}
	return n
}

func empty(v reflect.Value) bool {
	if v.Kind() == reflect.Map || v.Kind() == reflect.Slice {
		return v.Len() == 0
	}
	return v.IsZero()
}

func scalarNode(tag, value string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode}
	n.SetString(value) // adds quotes if the text would be read as something else
	if n.Style == yaml.LiteralStyle && strings.HasPrefix(value, "\t") {
		n.Style = yaml.DoubleQuotedStyle // in a block, the tab would count as indentation
	}
	n.Tag = tag
	return n
}

// BriefWithVersion is Brief, with kubernetes.version even if that is the default: without it, a machine
// would keep the version that it has.
func BriefWithVersion(c *Cluster) ([]byte, error) {
	brief, err := Brief(c)
	if err != nil {
		return nil, err
	}
	text, _, err := withVersion(string(brief), c.Kubernetes.Version)
	return []byte(text), err
}
