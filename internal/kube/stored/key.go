package stored

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"k8s.io/client-go/kubernetes/scheme"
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

// Namespace returns the key of a namespace.
func Namespace(name string) Key { return Key{Resource: "namespaces", Name: name} }

// Definition returns the key of the CustomResourceDefinition of k's resource; false: it has none.
func (k Key) Definition() (Key, bool) {
	custom := k.Group != "" && k.Group != extensionsGroup && k.Group != aggregatorGroup
	return Key{Group: extensionsGroup, Resource: "customresourcedefinitions", Name: k.Resource + "." + k.Group}, custom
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

// Selector selects objects as kubectl's arguments do. An empty field selects all.
type Selector struct {
	Type      string // singular, plural or short, and optionally a dot and the group
	Name      string
	Namespace string // objects that are in no namespace match any
}

// ParseSelector parses TYPE or TYPE/NAME.
func ParseSelector(text, namespace string) (Selector, error) {
	kind, name, named := strings.Cut(text, "/")
	if named && (kind == "" || name == "" || strings.Contains(name, "/")) {
		return Selector{}, fmt.Errorf("%q is not TYPE/NAME, such as deployment/web", text)
	}
	return Selector{strings.ToLower(kind), name, namespace}, nil
}

func (s Selector) String() string { return strings.TrimSuffix(s.Type+"/"+s.Name, "/") }

// shortNames are kubectl's abbreviations.
var shortNames = map[string]string{
	"cj": "cronjob", "cm": "configmap", "crd": "customresourcedefinition", "crds": "customresourcedefinition", "deploy": "deployment",
	"ds": "daemonset", "ep": "endpoints", "ev": "event", "hpa": "horizontalpodautoscaler", "ing": "ingress", "limits": "limitrange",
	"netpol": "networkpolicy", "no": "node", "ns": "namespace", "pc": "priorityclass", "pdb": "poddisruptionbudget", "po": "pod",
	"pv": "persistentvolume", "pvc": "persistentvolumeclaim", "quota": "resourcequota", "rc": "replicationcontroller", "rs": "replicaset",
	"sa": "serviceaccount", "sc": "storageclass", "sts": "statefulset", "svc": "service",
}

// builtIn has the groups of the built-in resources, by every word that may stand for one.
var builtIn = sync.OnceValue(func() map[string][]string {
	groups := map[string][]string{}
	for kind := range scheme.Scheme.AllKnownTypes() {
		for _, word := range plurals(strings.ToLower(kind.Kind)) {
			groups[word] = append(groups[word], kind.Group)
		}
	}
	return groups
})

// plurals returns a word, and what its plural may be.
func plurals(word string) []string {
	return []string{word, word + "s", word + "es", strings.TrimSuffix(word, "y") + "ies"}
}

// Matches reports whether s selects k. As with kubectl, a type without a group means the built-in resource if
// there is one.
func (s Selector) Matches(k Key) bool {
	if s.Name != "" && s.Name != k.Name || s.Namespace != "" && k.Namespace != "" && s.Namespace != k.Namespace {
		return false
	}
	word, group, _ := strings.Cut(s.Type, ".")
	word = cmp.Or(shortNames[word], word)
	switch {
	case word == "":
		return true
	case !slices.Contains(plurals(word), k.Resource):
		return false
	case k.Group == "":
		return group == "" || slices.Contains(builtIn()[word], group)
	}
	return group == k.Group || group == "" && builtIn()[word] == nil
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
