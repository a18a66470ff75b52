package plan

import (
	"fmt"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

func refusedPolicies(t *testing.T, standard, others string) string {
	t.Helper()
	var all struct {
		Standard []networkingv1.NetworkPolicy
		Others   []PluginPolicy
	}
	must.Do(t, yaml.Unmarshal([]byte("{standard: ["+standard+"], others: ["+others+"]}"), &all))
	p := Plan{Cluster: config.Default()}
	p.Cluster.Masters = []config.Master{{Address: "192.0.2.1"}, {Address: "192.0.2.2"}}
	p.CheckPolicies(all.Standard, all.Others)
	return fmt.Sprint(p.Refusals)
}

func TestAPolicyForTheOldPortAloneIsRefused(t *testing.T) {
	policy := func(namespace, pods, rules string) string {
		return fmt.Sprintf("{metadata: {namespace: %s, name: p}, spec: {podSelector: {%s}, policyTypes: [Egress], egress: [%s]}},", namespace, pods, rules)
	}
	const app, old, next = "matchLabels: {app: a}", "{ports: [{port: 443}, {port: 6443, protocol: TCP}]}", "{ports: [{port: 6444}]}"
	chart := policy("a", app, old)
	for policies, refused := range map[string]bool{
		chart:                          true,
		chart + policy("a", "", next):  false,
		chart + policy("a", app, next): false,
		chart + policy("b", "", next):  true,
		chart + policy("a", "matchLabels: {app: b}", next): true,
		strings.Replace(chart, "[Egress]", "[Ingress]", 1): false,

		policy("a", app, old+","+next): false,
		policy("a", app, ""):           false,
		policy("a", app, "{}"):         false,

		policy("a", app, old+", {ports: [{protocol: TCP}]}"):             false,
		policy("a", app, old+", {ports: [{port: 6444, protocol: UDP}]}"): true,
		policy("a", app, "{ports: [{port: 6000, endPort: 6443}]}"):       true,
		policy("a", app, "{ports: [{port: 6443, endPort: 6444}]}"):       false,
		policy("a", app, "{ports: [{port: https}]}"):                     false,

		policy("a", app, old+", {to: [{ipBlock: {cidr: 192.0.2.1/32}}]}"):                      true,
		policy("a", app, old+", {to: [{ipBlock: {cidr: 0.0.0.0/0, except: [192.0.2.0/24]}}]}"): true,
		policy("a", app, old+", {to: [{namespaceSelector: {}}]}"):                              true,
		policy("a", app, "{to: [{ipBlock: {cidr: 192.0.2.0/24}}], ports: [{port: 6443}]}"):     true,
		policy("a", app, "{to: [{ipBlock: {cidr: 198.51.100.0/24}}], ports: [{port: 6443}]}"):  false,
	} {
		if got := refusedPolicies(t, policies, ""); strings.Contains(got, "NetworkPolicy a/p lets") != refused {
			t.Errorf("%s: %s", policies, got)
		}
	}
}

func TestAPluginsPolicyForTheOldPortAloneIsRefused(t *testing.T) {
	for rules, refused := range map[string]bool{
		`spec: {egress: [{toEntities: [kube-apiserver], toPorts: [{ports: [{port: "6443"}]}]}]}`: true,
		`specs: [{egress: [{toPorts: [{ports: [{port: "6443"}]}]}]}]`:                            true,
		`spec: {egress: [{destination: {ports: [6443, 6444]}}]}`:                                 false,
		`spec: {egress: [{destination: {ports: [16443]}}]}`:                                      false,
	} {
		if got := refusedPolicies(t, "", "{kind: Theirs, metadata: {name: p}, "+rules+"}"); strings.Contains(got, "Theirs p names port 6443") != refused {
			t.Errorf("%s: %s", rules, got)
		}
	}
}
