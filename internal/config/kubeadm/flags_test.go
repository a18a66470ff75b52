package kubeadm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// Ordinary settings are converted or named, and the result can run once it has its addresses.
func TestImportedClustersAreUsable(t *testing.T) {
	const head = "apiVersion: kubeadm.k8s.io/v1beta3\nkind: ClusterConfiguration\n"
	const issuer = "oidc-issuer-url: 'https://id.example.org', oidc-client-id: shop"
	api := func(flags string) string { return head + "apiServer: {extraArgs: {" + flags + "}}" }
	configMap := fmt.Sprintf("{apiVersion: v1, kind: ConfigMap, data: {ClusterConfiguration: %q}}", head+"clusterName: shop")
	for _, c := range []struct{ file, has, lacks, says string }{
		{head, "serviceCIDR: 10.96.0.0/12", "", ""},
		{head + "clusterName: Cluster.local", "name: cluster-local", "", "instead of Cluster.local"},
		{api(issuer), "usernamePrefix: https://id.example.org#", "oidc-", ""},
		{api(issuer + ", oidc-username-claim: email"), "usernamePrefix: '-'", "oidc-", ""},
		{api(issuer + ", oidc-groups-claim: groups, oidc-signing-algs: ES256"), "groupsPrefix: '-'", "oidc-", "oidc-signing-algs"},
		{api(issuer + ", oidc-required-claim: hd=example.org"), "", "oidc", "OIDC is off"},
		{api("anonymous-auth: 'True'"), "", "anonymous", "anonymous-auth ("},
		{api("advertise-address: 192.0.2.21, bind-address: 192.0.2.21"), "", "-address", "its own address"},
		{api("etcd-servers: 'https://192.0.2.21:2379', insecure-port: '0'"), "", "extraArgs", "its own etcd"},
		{api("runtime-config: "), `runtime-config: ""`, "nil", ""},
		{api("emulated-version: 1.30, --v: 02"), "emulated-version: \"1.30\"\n    v: \"02\"", "", ""},
		{api("service-cluster-ip-range: 10.233.0.0/18"), "serviceCIDR: 10.233.0.0/18", "extraArgs", ""},
		{api("audit-policy-file: /etc/kubernetes/audit-policy.yaml"), "audit-policy-file", "", "every master needs /etc/kubernetes/audit-policy.yaml"},
		{head + "apiServer: {certSANs: [a.example, null]}", "a.example", "nil", ""},
		{head + "scheduler: {extraArgs: {bind-address: 192.0.2.21, leader-elect: true}}", "", "extraArgs", "scheduler.extraArgs.leader-elect"},
		{configMap, "name: shop", "", ""},
		{"{apiVersion: v1, kind: List, items: [" + configMap + "]}", "name: shop", "", ""},
	} {
		r, err := Import([]byte(c.file))
		if err != nil {
			t.Fatalf("%s: %v", c.file, err)
		}
		for i := range r.Cluster.Masters {
			r.Cluster.Masters[i].Address = fmt.Sprint("192.0.2.", 21+i)
		}
		text := must.Get(config.Brief(r.Cluster))(t)
		said := strings.Join(append(r.Left, r.Notes...), "\n")
		if !strings.Contains(string(text), c.has) || c.lacks != "" && strings.Contains(string(text), c.lacks) || !strings.Contains(said, c.says) || c.says == "" && said != "" {
			t.Errorf("%s\nbecomes\n%s%s", c.file, text, said)
		}
		if cluster, err := config.Parse("f", text); err != nil || len(cluster.Unusable()) > 0 {
			t.Errorf("%s: %v, %v", c.file, err, r.Cluster.Unusable())
		}
	}
}

func TestAPastedFileIsExplained(t *testing.T) {
	_, err := Import([]byte("```yaml\napiVersion: kubeadm.k8s.io/v1beta4\n```\n"))
	must.Contain(t, fmt.Sprint(err), "line 1: a Markdown fence")
}
