package revoke

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/test/must"
)

// The end-to-end tests revoke a node on real API servers.

func TestEachSecret(t *testing.T) {
	var spec any
	must.Do(t, json.Unmarshal([]byte(`{
		"imagePullSecrets": [{"name": "a"}],
		"containers": [{"name": "no", "env": [{"name": "no", "valueFrom": {"secretKeyRef": {"name": "b", "key": "no"}}}], "envFrom": [{"secretRef": {"name": "c"}}]}],
		"volumes": [{"name": "no", "secret": {"secretName": "d"}}, {"projected": {"sources": [{"secret": {"name": "e"}}, {"configMap": {"name": "no"}}]}},
			{"csi": {"nodePublishSecretRef": {"name": "f"}}}]}`), &spec))
	var found []string
	eachSecret("", spec, func(name string) { found = append(found, name) })
	if slices.Sort(found); strings.Join(found, "") != "abcdef" {
		t.Errorf("found %v", found)
	}
}

// Machines choose their names when they join.
func TestEveryNodeHasAPolicyName(t *testing.T) {
	if wrong := validation.IsDNS1123Subdomain(PolicyName(strings.Repeat("a", validation.DNS1123SubdomainMaxLength))); wrong != nil {
		t.Error(wrong)
	}
}
