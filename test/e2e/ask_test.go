//go:build e2e

package e2e

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/test/must"
)

// TestKubernetesJudgesAConfiguration checks configurations with the real programs, without running
// them: they accept a good one, and explain each error in a bad one.
func TestKubernetesJudgesAConfiguration(t *testing.T) {
	six := func() *config.Cluster {
		c := config.Default()
		c.Name, c.Masters = "asked", []config.Master{{Name: "m1", Address: "2001:db8::1"}}
		c.Kubernetes.BinDir = filepath.Join(repo(t), "bin/kube")
		c.Kubernetes.ServiceCIDR, c.Kubernetes.ClusterCIDR = "fd01::/64", "fd02::/48"
		return c
	}
	const head = "apiVersion: apiserver.config.k8s.io/v1\nkind: "

	right := six()
	right.APIServer.AuthenticationFile = tempFile(t, "authentication.yaml", head+"AuthenticationConfiguration\n")
	right.APIServer.AuthorizationFile = tempFile(t, "authorization.yaml", head+"AuthorizationConfiguration\nauthorizers: [{type: Node, name: node}, {type: RBAC, name: rbac}]\n")
	// hactl keeps its own values beside these.
	right.APIServer.ExtraArgs = map[string]string{
		"service-account-issuer": "https://id.example.com", "api-audiences": "vault", "disable-admission-plugins": "NodeRestriction",
	}
	right.Singletons[1].ExtraArgs = map[string]string{"controllers": "*,-token-cleaner-controller"}
	must.Do(t, right.Validate())
	refusals, err := kube.Ask(t.Context(), right, "m1")
	if err != nil || len(refusals) > 0 {
		t.Errorf("refused: %+v, %v", refusals, err)
	}

	wrong := six()
	wrong.APIServer.AuthorizationFile = tempFile(t, "wrong.yaml", head+"AuthorizationConfiguration\nauthorizers: [{type: Oracle, name: o}]\n")
	wrong.Singletons[0].ExtraArgs = map[string]string{"nosuch": "1"}
	wrong.Singletons[1].ExtraArgs = map[string]string{"controllers": "nosuch"}
	refusals, err = kube.Ask(t.Context(), wrong, "m1")
	must.Do(t, err)
	for program, why := range map[string]string{
		"kube-apiserver": "Oracle", config.KubeScheduler: "--nosuch", config.KubeControllerManager: "nosuch",
	} {
		if !slices.ContainsFunc(refusals, func(r kube.Refusal) bool { return r.Program == program && strings.Contains(r.Why, why) }) {
			t.Errorf("%s does not speak of %s: %+v", program, why, refusals)
		}
	}
}
