package manifest

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// value takes a document or an item of a list.
func (r *reader) value(doc document, node *yaml.Node, value any) {
	fields, ok := value.(map[string]any)
	if !ok {
		r.fault(doc.file, doc.lineOf(node, ""), "is not a Kubernetes object: expected a mapping with apiVersion, kind and metadata")
		return
	}
	o := Object{Unstructured: &unstructured.Unstructured{Object: fields}, File: doc.file, Line: doc.lineOf(node, ""), doc: doc, node: node}
	if !r.readable(o) {
		return
	}
	if _, hasItems := fields["items"]; hasItems && strings.HasSuffix(o.GetKind(), "List") {
		r.list(o)
		return
	}
	if !r.identified(o) || !r.plainMetadata(o) || r.skipsHook(o) {
		return
	}
	dropServerFields(o)
	switch text, _ := json.Marshal(fields); { // it was JSON a moment ago
	case len(text) > MaxObjectBytes:
		r.faults = append(r.faults, o.Fault("", fmt.Sprintf("is %d KiB; the limit for an object is %d KiB", len(text)>>10, MaxObjectBytes>>10)))
	case len(r.set.Objects) == MaxObjects:
		r.stop(o.File, o.Line, "more than %d objects: split them into several add-ons", MaxObjects)
	default:
		r.set.Objects = append(r.set.Objects, o)
	}
}

// list takes the items of a List, or of a typed list such as a ServiceList, whose items may omit their type.
func (r *reader) list(list Object) {
	items, ok := list.Object["items"].([]any)
	if !ok && list.Object["items"] != nil {
		r.fault(list.File, list.doc.lineOf(list.node, "items"), "items must be a sequence")
	}
	_, nodes, _ := step(list.node, "items")
	for i, item := range items {
		if r.stopped {
			return
		}
		node := list.node
		if nodes != nil && i < len(nodes.Content) {
			node = nodes.Content[i]
		}
		kind := strings.TrimSuffix(list.GetKind(), "List")
		if fields, ok := item.(map[string]any); ok && kind != "" && fields["kind"] == nil && fields["apiVersion"] == nil {
			fields["kind"], fields["apiVersion"] = kind, list.GetAPIVersion()
		}
		r.value(list.doc, node, item)
	}
}

// identified reports whether an object has a type and a name, and records what is missing.
func (r *reader) identified(o Object) bool {
	before := len(r.faults)
	fault := func(path, message string) { r.fault(o.File, o.doc.lineOf(o.node, path), "%s %s", path, message) }
	if o.Object["apiVersion"] == nil && o.Object["kind"] == nil {
		r.fault(o.File, o.Line, "is not a Kubernetes object: it has neither apiVersion nor kind")
		return false
	}
	for _, path := range []string{"apiVersion", "kind", "metadata.name", "metadata.namespace"} {
		value, _, _ := unstructured.NestedFieldNoCopy(o.Object, strings.Split(path, ".")...)
		text, isText := value.(string)
		switch {
		case value != nil && !isText:
			fault(path, notText)
		case text == "" && path == "metadata.name" && o.GetGenerateName() != "":
			fault("metadata.generateName", "cannot be applied: set metadata.name")
		case text == "" && path == "metadata.name" && o.Object["items"] != nil:
			fault("kind", "of a list must be List, or end in it")
		case text == "" && path != "metadata.namespace":
			fault(path, "is missing")
		case path == "apiVersion":
			if gv, err := schema.ParseGroupVersion(text); err != nil || gv.Version == "" {
				fault(path, "must be VERSION or GROUP/VERSION, such as apps/v1")
			}
		default:
			if problems := content.IsPathSegmentName(text); len(problems) > 0 {
				fault(path, problems[0])
			}
		}
	}
	return len(r.faults) == before
}

const notText = `must be a string: put it in quotes (YAML reads 1.0 as a number, and yes, no, on, off, y and n as booleans)`

// plainMetadata reports whether all labels and annotations are strings. Unstructured's getters would otherwise return
// none at all, and the applier's own label would replace them.
func (r *reader) plainMetadata(o Object) bool {
	before := len(r.faults)
	metadata, _ := o.Object["metadata"].(map[string]any)
	for _, field := range []string{"labels", "annotations"} {
		values, ok := metadata[field].(map[string]any)
		if metadata[field] == nil {
			delete(metadata, field)
		} else if !ok {
			r.faults = append(r.faults, o.Fault("metadata."+field, "metadata."+field+" must be a mapping"))
		}
		for _, key := range slices.Sorted(maps.Keys(values)) {
			switch values[key].(type) {
			case string:
			case nil:
				values[key] = ""
			default:
				path := fmt.Sprintf("metadata.%s[%s]", field, key)
				r.faults = append(r.faults, o.Fault(path, path+" "+notText))
			}
			r.stopped = r.stopped || len(r.faults) >= maxFaults
			if r.stopped {
				return false
			}
		}
	}
	return len(r.faults) == before
}

// skipsHook reports whether an object is a Helm hook that no install or upgrade would create. helm template prints
// them all, and a pre-delete Job would uninstall what has just been installed.
func (r *reader) skipsHook(o Object) bool {
	const annotation = "helm.sh/hook"
	events := o.GetAnnotations()[annotation]
	if events == "" {
		return false
	}
	skip := !strings.Contains(events, "install") && !strings.Contains(events, "upgrade")
	what := "is applied like any other object, not as a Helm hook"
	if skip {
		what = "is left out: a Helm hook"
	}
	r.warn(o.Fault("metadata.annotations."+annotation, what+" ("+events+")"))
	return skip
}

// dropServerFields removes what the output of kubectl get has from one life of an object, and would fail in another.
func dropServerFields(o Object) {
	for _, field := range []string{"uid", "resourceVersion", "generation", "creationTimestamp", "managedFields", "selfLink"} {
		unstructured.RemoveNestedField(o.Object, "metadata", field)
	}
	unstructured.RemoveNestedField(o.Object, "metadata", "annotations", "kubectl.kubernetes.io/last-applied-configuration")
}
