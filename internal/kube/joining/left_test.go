package joining

import (
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/must"
)

// removed returns which of a set of nodes that ask to go RemoveLeft deletes. It sees each node's YAML
// through the replacements in blind.
func removed(t *testing.T, blind ...string) (gone []string) {
	t.Helper()
	s, api := serve(t)
	for name, text := range map[string]string{
		"w2":       `{metadata: {name: w2, labels: {kubernetes.io/os: linux, a.node.kubernetes.io/b: c, example.org/d: e, kubernetes.io: f}}, spec: {taints: [{key: node.kubernetes.io/not-ready}]}}`,
		"tainted":  `{metadata: {name: tainted}, spec: {taints: [{key: quarantine}]}}`,
		"fenced":   `{metadata: {name: fenced}, spec: {taints: [{key: node.kubernetes.io/out-of-service}]}}`,
		"labelled": `{metadata: {name: labelled, labels: {example.org.node-restriction.kubernetes.io/trust: low}}}`,
		"role":     `{metadata: {name: role, labels: {node-role.kubernetes.io/edge: ""}}}`,
		"k8s":      `{metadata: {name: k8s, labels: {a.k8s.io/b: ""}}}`,
		"owned":    `{metadata: {name: owned, ownerReferences: [{kind: Machine, name: a}]}}`,
		"w1":       `{metadata: {name: w1, uid: "7"}}`,
	} {
		var o map[string]any
		must.Do(t, yaml.Unmarshal([]byte(strings.NewReplacer(blind...).Replace(text)), &o))
		s.objects[apiclient.Nodes.Named(name)] = o
	}
	before := len(s.objects)
	must.Do(t, RemoveLeft(t.Context(), api, time.Second, func(name string) { gone = append(gone, name) }))
	if len(s.objects) != before-len(gone) {
		t.Errorf("gone %v, left %v", gone, s.objects)
	}
	slices.Sort(gone)
	return gone
}

// A node that carries what it could not remove itself stays.
func TestRemoveLeft(t *testing.T) {
	if gone := removed(t); !slices.Equal(gone, []string{"w1", "w2"}) {
		t.Errorf("gone %v", gone)
	}
}

// Each mutant is RemoveLeft without one of its rules, and deletes nodes that TestRemoveLeft wants to stay.
func TestRemoveLeftMutants(t *testing.T) {
	for name, m := range map[string]struct{ is, seenAs, deletes string }{
		"taints do not matter":                  {"taints:", "other:", "fenced tainted"},
		"all of Kubernetes' taints come back":   {"out-of-service", "not-ready", "fenced"},
		"labels do not matter":                  {"labels:", "other:", "k8s labelled role"},
		"only node-restriction labels count":    {"node-role.kubernetes.io", "example.org", "role"},
		"k8s.io is not a domain of Kubernetes'": {"k8s.io", "example.org", "k8s"},
		"owners do not matter":                  {"ownerReferences:", "other:", "owned"},
	} {
		if gone, want := strings.Join(removed(t, m.is, m.seenAs), " "), m.deletes+" w1 w2"; gone != want {
			t.Errorf("%s: gone %q, want %q", name, gone, want)
		}
	}
}
