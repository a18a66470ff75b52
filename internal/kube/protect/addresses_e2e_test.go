//go:build e2e

package protect

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/test/apiserver"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// node has addresses that are given as TYPE=ADDRESS.
func node(name, addresses string) map[string]any {
	all := []corev1.NodeAddress{}
	for pair := range strings.FieldsSeq(addresses) {
		kind, address, _ := strings.Cut(pair, "=")
		all = append(all, corev1.NodeAddress{Type: corev1.NodeAddressType(kind), Address: address})
	}
	return map[string]any{"metadata": map[string]any{"name": name}, "status": map[string]any{"addresses": all, "phase": "Running"}}
}

func TestOnlyACloudControllerNamesNodes(t *testing.T) {
	s := apiserver.Start(t, "--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction")
	ctx, api := t.Context(), must.Get(kube.API(s.Kubeconfig))(t)
	defer api.Close()
	const plain = "InternalIP=192.0.2.1 Hostname=w1"
	const cloudy = plain + " ExternalIP=203.0.113.1 InternalDNS=w1.cloud.test"
	w1, w2, status := api.As("system:node:w1", "system:nodes"), api.As("system:node:w2", "system:nodes"), apiclient.Nodes.Named("w1")+"/status"
	must.Do(t, w1.Create(ctx, apiclient.Nodes, node("w1", plain+" Hostname=w2 ExternalIP=203.0.113.1 ExternalDNS=vault.example.com"), nil))
	if must.Get(HasAddresses(ctx, api))(t) {
		t.Error("the addresses count as protected without a policy")
	}

	testwait.For(t, "the policy", time.Minute, func() error { return SetAddresses(ctx, api, true) })
	var n corev1.Node
	must.Do(t, api.Get(ctx, apiclient.Nodes, "w1", &n))
	if got := fmt.Sprint(n.Status.Addresses); got != "[{InternalIP 192.0.2.1} {Hostname w1} {ExternalIP 203.0.113.1}]" || !must.Get(HasAddresses(ctx, api))(t) {
		t.Errorf("the node has kept %s, or the addresses do not count as protected", got)
	}
	must.Do(t, api.Write(ctx, http.MethodPatch, status, node("w1", cloudy), nil))
	var before, after struct {
		Metadata struct{ ResourceVersion string }
	}
	must.Do(t, api.Get(ctx, apiclient.AdmissionPolicies, addressesName, &before))
	must.Do(t, SetAddresses(ctx, api, true))
	must.Do(t, api.Get(ctx, apiclient.AdmissionPolicies, addressesName, &after))
	if must.Do(t, api.Get(ctx, apiclient.Nodes, "w1", &n)); len(n.Status.Addresses) != 4 || before != after {
		t.Errorf("a second call has left %v, and the policy's version %v is %v", n.Status.Addresses, before, after)
	}

	// The pod of a network plugin may change the status of nodes, and its node has its token.
	rule := map[string]any{"apiGroups": []string{""}, "resources": []string{"nodes/status"}, "verbs": []string{"patch"}}
	must.Do(t, api.Create(ctx, apiclient.ClusterRoles, map[string]any{"metadata": map[string]any{"name": "plugin"}, "rules": []any{rule}}, nil))
	must.Do(t, api.Create(ctx, apiclient.ClusterRoleBindings, map[string]any{
		"metadata": map[string]any{"name": "plugin"}, "roleRef": map[string]any{"kind": "ClusterRole", "name": "plugin"},
		"subjects": []any{map[string]any{"kind": "User", "name": "plugin"}},
	}, nil))
	reports := func(who *apiclient.Client, addresses string) func() error {
		return func() error {
			return who.Write(ctx, http.MethodPatch, status+"?dryRun=All", node("w1", addresses), nil)
		}
	}
	registers := func(addresses string) func() error {
		return func() error {
			return w2.Write(ctx, http.MethodPost, apiclient.Nodes.With("dryRun=All"), node("w2", addresses), nil)
		}
	}
	for what, allowed := range map[string]func() error{
		"a status with the cloud's addresses": reports(w1, cloudy), "a plugin's": reports(api.As("plugin"), cloudy), "a kubelet's own": reports(w1, plain),
		"a registration": registers("InternalIP=192.0.2.2 InternalIP=2001:db8::2 Hostname=w2"),
	} {
		testwait.For(t, what, time.Minute, allowed)
	}

	// Each request is refused, and passes a mutant of the policy.
	for name, c := range map[string]struct {
		request      func() error
		right, wrong string
	}{
		"a further name":             {reports(w1, plain+" ExternalDNS=w1"), "a.type == 'Hostname' &&", ""},
		"another host name":          {reports(w1, "InternalIP=192.0.2.1 Hostname=w2"), "&& a.address == object.metadata.name", ""},
		"an external address":        {reports(w1, plain+" ExternalIP=203.0.113.2"), "a.type == 'InternalIP'", "a.type.endsWith('IP')"},
		"an address beside a name":   {reports(w1, cloudy+" InternalIP=192.0.2.2"), "variables.all == (", "variables.all != ("},
		"an empty list":              {reports(w1, ""), "&& size(variables.all) > 0", ""},
		"a name from the plugin":     {reports(api.As("plugin"), plain+" InternalDNS=a.test"), ".check('delete')", ".subresource('status').check('patch')"},
		"a name at the registration": {registers("InternalIP=192.0.2.2 InternalDNS=a.test"), "[CREATE]", "[UPDATE]"},
	} {
		must.Do(t, setPolicy(ctx, api, addressesName, addressesSpec, true))
		testwait.For(t, "the refusal of "+name, time.Minute, func() error {
			if err := c.request(); !strings.Contains(fmt.Sprint(err), refusal) {
				return fmt.Errorf("it has ended with %w", err)
			}
			return nil
		})
		must.Do(t, setPolicy(ctx, api, addressesName, strings.Replace(addressesSpec, c.right, c.wrong, 1), true))
		testwait.For(t, "the mutant to accept "+name, time.Minute, c.request)
	}

	if must.Do(t, SetAddresses(ctx, api, false)); must.Get(HasAddresses(ctx, api))(t) {
		t.Error("the addresses still count as protected")
	}
}

func TestAPolicyWithoutItsPluginProtectsNothing(t *testing.T) {
	api := must.Get(kube.API(apiserver.Start(t, "--disable-admission-plugins=ValidatingAdmissionPolicy").Kubeconfig))(t)
	defer api.Close()
	if err := SetAddresses(t.Context(), api, true); !strings.Contains(fmt.Sprint(err), "not in force") || must.Get(HasAddresses(t.Context(), api))(t) {
		t.Errorf("the addresses count as protected: %v", err)
	}
}
