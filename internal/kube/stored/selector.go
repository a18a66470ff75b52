package stored

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/kubernetes/scheme"
)

// Selector selects objects as kubectl's arguments do. An empty field selects all.
type Selector struct {
	Type      string // NAME[[.VERSION].GROUP]: singular, plural, kind or short name, and a group or its beginning
	Name      string
	Namespace string // objects that are in no namespace match any
	Types     Types  // nil: a custom resource is only known by its plural and a regular singular
}

// ParseSelector parses TYPE or TYPE/NAME.
func ParseSelector(text, namespace string) (Selector, error) {
	kind, name, named := strings.Cut(text, "/")
	if malformed := kind == "" || name == "" || strings.Contains(name, "/"); named && malformed {
		return Selector{}, fmt.Errorf("%q is not TYPE/NAME, such as deployment/web", text)
	}
	return Selector{Type: strings.ToLower(kind), Name: name, Namespace: namespace}, nil
}

func (s Selector) String() string { return strings.TrimSuffix(s.Type+"/"+s.Name, "/") }

// shortNames are kubectl's abbreviations.
var shortNames = map[string]string{
	"cj": "cronjob", "cm": "configmap", "crd": "customresourcedefinition", "crds": "customresourcedefinition", "deploy": "deployment",
	"ds": "daemonset", "ep": "endpoints", "ev": "event", "hpa": "horizontalpodautoscaler", "ing": "ingress", "limits": "limitrange",
	"netpol": "networkpolicy", "no": "node", "ns": "namespace", "pc": "priorityclass", "pdb": "poddisruptionbudget", "po": "pod",
	"pv": "persistentvolume", "pvc": "persistentvolumeclaim", "quota": "resourcequota", "rc": "replicationcontroller", "rs": "replicaset",
	"sa": "serviceaccount", "sc": "storageclass", "sts": "statefulset", "svc": "service",
	"cs": "componentstatus", "csr": "certificatesigningrequest", "ip": "ipaddress", "vac": "volumeattributesclass",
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

// Types has a cluster's resources by Key.Type, each with the names that its definition gives it besides the plural.
type Types map[string][]string

// Add records that k's resource exists.
func (t Types) Add(k Key) {
	if _, known := t[k.Type()]; !known {
		t[k.Type()] = nil
	}
}

// Define records the names in a CustomResourceDefinition.
func (t Types) Define(definition *unstructured.Unstructured) {
	short, _, _ := unstructured.NestedStringSlice(definition.Object, "spec", "names", "shortNames")
	singular, _, _ := unstructured.NestedString(definition.Object, "spec", "names", "singular")
	kind, _, _ := unstructured.NestedString(definition.Object, "spec", "names", "kind")
	t[definition.GetName()] = append(short, singular, strings.ToLower(kind))
}

// Matches reports whether s selects k. As with kubectl, a built-in resource precedes a custom resource, and a whole
// group precedes the groups that begin with its name.
func (s Selector) Matches(k Key) bool {
	otherName := s.Name != "" && s.Name != k.Name
	otherNamespace := s.Namespace != "" && k.Namespace != "" && s.Namespace != k.Namespace
	if otherName || otherNamespace {
		return false
	}
	word, group, _ := strings.Cut(s.Type, ".")
	switch {
	case word == "":
		return true
	case !slices.Contains(plurals(cmp.Or(shortNames[word], word)), k.Resource) && !slices.Contains(s.Types[k.Type()], word):
		return false
	case k.Group == "":
		return group == "" || s.BuiltIn()
	case group == k.Group || withoutVersion(group) == k.Group:
		return true
	}
	_, whole := s.Types[k.Resource+"."+withoutVersion(group)]
	return !whole && !s.BuiltIn() && strings.HasPrefix(k.Group, withoutVersion(group))
}

var version = regexp.MustCompile(`^v\d+((alpha|beta)\d+)?\.`)

func withoutVersion(group string) string { return group[len(version.FindString(group)):] }

// BuiltIn reports whether the type is built into kube-apiserver, so that no definition can change what it means.
func (s Selector) BuiltIn() bool {
	word, group, _ := strings.Cut(s.Type, ".")
	return slices.ContainsFunc(builtIn()[cmp.Or(shortNames[word], word)], func(g string) bool { return strings.HasPrefix(g, withoutVersion(group)) })
}

// Known reports whether the type is built in, or among s.Types.
func (s Selector) Known() bool {
	for name := range s.Types {
		resource, group, _ := strings.Cut(name, ".")
		if s.Matches(Key{Group: group, Resource: resource, Name: s.Name}) {
			return true
		}
	}
	return s.Type == "" || s.BuiltIn() || s.Matches(Key{Group: extensionsGroup, Resource: definitions, Name: s.Name})
}
