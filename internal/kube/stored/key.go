package stored

import (
	"cmp"
	"slices"
	"strings"
)

// Key says which object a key of etcd holds.
type Key struct {
	Group     string // empty for the resources that are built into kube-apiserver, whose keys do not have it
	Resource  string // the plural, as in the API's paths
	Namespace string
	Name      string
}

// The groups of kube-apiserver's own resources that are stored like custom ones.
const (
	extensionsGroup = "apiextensions.k8s.io"
	aggregatorGroup = "apiregistration.k8s.io"
)

const definitions = "customresourcedefinitions"

// IsDefinition reports whether k is that of a CustomResourceDefinition.
func (k Key) IsDefinition() bool { return k.Group == extensionsGroup && k.Resource == definitions }

// Namespace returns the key of a namespace.
func Namespace(name string) Key { return Key{Resource: "namespaces", Name: name} }

// Definition returns the key of the CustomResourceDefinition of k's resource; false: it has none.
func (k Key) Definition() (Key, bool) {
	custom := k.Group != "" && k.Group != extensionsGroup && k.Group != aggregatorGroup
	return Key{Group: extensionsGroup, Resource: definitions, Name: k.Resource + "." + k.Group}, custom
}

// Type returns the resource with its group, if the key has one: "secrets", or "widgets.example.com".
func (k Key) Type() string { return strings.TrimSuffix(k.Resource+"."+k.Group, ".") }

// Compare orders keys by namespace, resource and name.
func (k Key) Compare(o Key) int {
	return cmp.Or(cmp.Compare(k.Namespace, o.Namespace), cmp.Compare(k.Type(), o.Type()), cmp.Compare(k.Name, o.Name))
}

// renamed are the resources that are stored under another name (SpecialDefaultResourcePrefixes in Kubernetes).
var renamed = map[string]string{
	"services/specs": "services", "services/endpoints": "endpoints", "minions": "nodes", "controllers": "replicationcontrollers", "ingress": "ingresses",
}

// ParseKey parses what follows the API servers' prefix, such as "secrets/shop/db"; false: it is no object's key.
func ParseKey(text string) (k Key, ok bool) {
	parts := strings.Split(text, "/")
	switch {
	case len(parts) < 2 || slices.Contains(parts, "") || slices.Contains([]string{"masterleases", "peerserverleases", "ranges"}, parts[0]):
		return k, false
	case strings.Contains(parts[0], "."): // the group of a custom resource must have a dot
		k.Group, k.Resource, parts = parts[0], parts[1], parts[2:]
	case parts[0] == "services":
		k.Resource, parts = renamed["services/"+parts[1]], parts[2:]
	default:
		k.Resource, parts = cmp.Or(renamed[parts[0]], parts[0]), parts[1:]
	}
	switch len(parts) {
	case 1:
		k.Name = parts[0]
	case 2:
		k.Namespace, k.Name = parts[0], parts[1]
	}
	return k, k.Resource != "" && k.Name != ""
}

// Word returns k as TYPE/NAME, which a Selector understands. kind is the object's; empty: unknown.
func (k Key) Word(kind string) string {
	word := strings.ToLower(kind)
	if word == "" || !slices.Contains(plurals(word), k.Resource) {
		word = k.Resource
	}
	if _, custom := k.Definition(); custom {
		word += "." + k.Group
	}
	return word + "/" + k.Name
}
