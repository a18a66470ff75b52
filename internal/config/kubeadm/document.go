package kubeadm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// document is one YAML document. Every field that is read is removed, so what is left in the end
// was not understood.
type document struct {
	fields map[string]any
	left   []string
}

// documents parses a file. If unwrap is set, a ConfigMap stands for the documents in it, as kubectl
// prints it alone or in a List.
func documents(data []byte, unwrap bool) (docs []*document, err error) {
	for dec := yaml.NewDecoder(bytes.NewReader(data)); ; {
		var node yaml.Node
		if err := dec.Decode(&node); errors.Is(err, io.EOF) {
			return docs, nil
		} else if err != nil {
			return nil, err
		}
		asWritten(&node)
		doc := &document{}
		if err := node.Decode(&doc.fields); err != nil {
			return nil, err
		}
		embedded := doc.embedded()
		if !unwrap || len(embedded) == 0 {
			docs = append(docs, doc)
			continue
		}
		inner, err := documents([]byte(strings.Join(embedded, "\n---\n")), false)
		if err != nil {
			return nil, fmt.Errorf("in the ConfigMap: %w", err)
		}
		docs = append(docs, inner...)
	}
}

// asWritten makes every value a string, so that 1.10 does not become 1.1, nor 0600 384.
func asWritten(n *yaml.Node) {
	if n.Kind == yaml.ScalarNode && n.ShortTag() != "!!null" && n.ShortTag() != "!!merge" {
		n.Tag = "!!str"
	}
	for _, child := range n.Content {
		asWritten(child)
	}
}

// embedded returns the ClusterConfiguration of each ConfigMap that d is or lists.
func (d *document) embedded() (texts []string) {
	items, _ := d.fields["items"].([]any)
	for _, item := range append([]any{d.fields}, items...) {
		object, _ := item.(map[string]any)
		data, _ := object["data"].(map[string]any)
		if text, is := data["ClusterConfiguration"].(string); is {
			texts = append(texts, text)
		}
	}
	return texts
}

// scalar returns a single value; one that was left empty is the empty text.
func scalar(value any) (text string, is bool) {
	text, is = value.(string)
	return text, is || value == nil
}

// take removes the field at a path with dots, and returns it; nil if there is none.
func (d *document) take(path string) any {
	at := d.fields
	names := strings.Split(path, ".")
	for _, name := range names[:len(names)-1] {
		at, _ = at[name].(map[string]any)
	}
	last := names[len(names)-1]
	value := at[last]
	delete(at, last)
	return value
}

// text removes and returns a single value; empty if there is none.
func (d *document) text(path string) string {
	text, is := scalar(d.take(path))
	if !is {
		d.leave(path)
	}
	return text
}

// peek is text for a top-level field, but does not remove it.
func (d *document) peek(name string) string {
	s, _ := d.fields[name].(string)
	return s
}

func (d *document) list(path string) []string {
	var out []string
	switch v := d.take(path).(type) {
	case nil:
	case []any:
		for _, item := range v {
			if text, is := scalar(item); !is {
				d.leave(path)
			} else if text != "" {
				out = append(out, text)
			}
		}
	default:
		d.leave(path)
	}
	return out
}

// args removes and returns flags: a mapping until v1beta3, then a list, in which a flag can come
// twice, which hactl does not support.
func (d *document) args(path string) map[string]string {
	args := map[string]string{}
	add := func(name string, value any) {
		name = strings.TrimLeft(name, "-")
		text, is := scalar(value)
		if _, twice := args[name]; twice || name == "" || !is {
			d.leave(strings.TrimSuffix(path+"."+name, "."))
			return
		}
		args[name] = text
	}
	switch v := d.take(path).(type) {
	case nil:
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			add(name, v[name])
		}
	case []any:
		for _, item := range v {
			arg, _ := item.(map[string]any)
			name, _ := arg["name"].(string)
			add(name, arg["value"])
		}
	default:
		d.leave(path)
	}
	return args
}

// leave records a field that was read, but has no counterpart.
func (d *document) leave(path string) { d.left = append(d.left, path) }

// rest lists the fields without a counterpart, sorted by name.
func (d *document) rest() []string {
	all := slices.Clone(d.left)
	var walk func(prefix string, fields map[string]any)
	walk = func(prefix string, fields map[string]any) {
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			if deeper, ok := fields[name].(map[string]any); ok {
				walk(prefix+name+".", deeper)
				continue
			}
			all = append(all, prefix+name)
		}
	}
	walk("", d.fields)
	slices.Sort(all)
	return slices.Compact(all)
}
