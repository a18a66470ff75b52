package identities

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/protect"
	"github.com/hactl/hactl/internal/kube/revoke"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// patience is how long a change of rights may take. An agent looks at its policy once a minute.
const patience = 3 * time.Minute

// cluster is the cluster under test, as a subtest sees it.
type cluster struct {
	*testing.T
	master   Master
	admin    *rest.Config
	api      *apiclient.Client // an administrator's
	flannel  *apiclient.Client // with the token of flannel's pod on the node home
	token    corev1.Secret     // the Secret of the last revokedToken, as it was
	accounts []identity        // of the built-in DaemonSets
}

// attempt is a request that changes nothing. Writes are dry runs.
type attempt struct {
	api                *apiclient.Client
	method, path, body string
}

// mutant returns a function that weakens the cluster, and one that undoes that. The first is called again and again,
// because the agents repair the cluster.
type mutant func(*cluster) (apply, undo func())

// Run tries the table's claims on a new cluster. admin has an administrator's certificate. Add-ons that the cluster
// does not run get their accounts, rights and policies, but no pods.
func Run(t *testing.T, admin *rest.Config, master Master) {
	base := &cluster{T: t, master: master, admin: admin}
	base.api = base.connect(admin)
	base.installAddons()
	base.populate()
	for _, r := range table {
		for i, cl := range slices.Concat(r.can, r.cannot) {
			if cl.tries == nil {
				t.Logf("%s: %s: see %s", r.who, cl.text, strings.Join(cl.tests, ", "))
				continue
			}
			allowed := i < len(r.can)
			t.Run(fmt.Sprintf("%s: %s: %v", r.who, cl.text, allowed), func(t *testing.T) {
				c := *base
				c.T = t
				tries := cl.tries(&c)
				c.await("the claim", tries, allowed, func() {})
				if !allowed {
					apply, undo := cl.mutant(&c)
					c.await("the mutant to be allowed", tries, true, apply)
					undo()
					c.await("the refusal to come back", tries, false, func() {})
				}
			})
		}
	}
}

// await waits until all attempts are allowed, or all are refused.
func (c *cluster) await(what string, tries []attempt, allowed bool, before func()) {
	c.Helper()
	if len(tries) == 0 {
		c.Fatal("nothing is tried")
	}
	testwait.For(c.T, what, patience, func() error {
		before()
		for _, a := range tries {
			path := a.path
			if a.method != http.MethodGet {
				path += map[bool]string{false: "?", true: "&"}[strings.Contains(path, "?")] + "dryRun=All"
			}
			// Admission comes before the test whether an object exists.
			err := apiclient.Ignore(send(c.Context(), a.api, a.method, path, a.body, nil), http.StatusConflict)
			if allowed && err != nil || !allowed && !apiclient.Is(err, http.StatusForbidden, http.StatusUnauthorized) {
				return fmt.Errorf("%s %s %s: %v", a.method, a.path, a.body, err) //nolint:errorlint // it may be nil
			}
		}
		return nil
	})
}

// send sends a body in YAML, or none.
func send(ctx context.Context, api *apiclient.Client, method, path, body string, out any) error {
	if body == "" {
		return api.Do(ctx, method, path, nil, out)
	}
	text, err := yaml.YAMLToJSON([]byte(body))
	if err != nil {
		return err
	}
	return api.Do(ctx, method, path, json.RawMessage(text), out)
}

func (c *cluster) connect(cfg *rest.Config) *apiclient.Client {
	client := must.Get(rest.HTTPClientFor(cfg))(c)
	c.Cleanup(client.CloseIdleConnections)
	return apiclient.Over(client, cfg.Host)
}

// create creates an object unless it exists. It waits, since a namespace gets its default account a moment later.
func (c *cluster) create(r apiclient.Resource, body string) {
	c.Helper()
	testwait.For(c.T, "a new object in "+string(r), patience, func() error {
		return apiclient.Ignore(send(c.Context(), c.api, http.MethodPost, string(r), body, nil), http.StatusConflict)
	})
}

// anyCluster is a configuration with which every built-in add-on can be rendered.
const anyCluster = "{apiVersion: hactl/v1, kind: Cluster, name: test, masters: [{name: m1, address: 192.0.2.1}]}"

// installAddons creates what gives the built-in add-ons their rights, and finds the accounts of their DaemonSets.
func (c *cluster) installAddons() {
	resources := map[string]apiclient.Resource{
		"Namespace": apiclient.Namespaces, "ServiceAccount": apiclient.ServiceAccounts,
		"Role": apiclient.Roles, "RoleBinding": apiclient.RoleBindings, "ClusterRole": apiclient.ClusterRoles, "ClusterRoleBinding": apiclient.ClusterRoleBindings,
		"ValidatingAdmissionPolicy": apiclient.AdmissionPolicies, "ValidatingAdmissionPolicyBinding": apiclient.PolicyBindings,
	}
	settings := must.Get(config.Parse("cluster.yaml", []byte(anyCluster)))(c)
	for _, name := range builtin.Names() {
		objects := must.Get(builtin.Render(name, settings))(c)
		for _, o := range objects {
			text := must.Get(o.MarshalJSON())(c)
			if r, ok := resources[o.GetKind()]; ok {
				if o.GetNamespace() != "" {
					r = r.In(o.GetNamespace())
				}
				c.create(r, string(text))
			}
			if o.GetKind() == "DaemonSet" {
				var set appsv1.DaemonSet
				must.Do(c, json.Unmarshal(text, &set))
				c.accounts = append(c.accounts, account(o.GetNamespace(), set.Spec.Template.Spec.ServiceAccountName))
			}
		}
	}
}

// populate creates the nodes, pods and rights that the claims are about.
func (c *cluster) populate() {
	ctx := c.Context()
	c.Cleanup(func() {
		ctx := context.WithoutCancel(ctx)
		must.Do(c, c.api.ForceDelete(ctx, apiclient.Pods.System(), home))
		must.Do(c, c.api.ForceDelete(ctx, apiclient.Nodes, home))
		must.Do(c, c.api.ForceDelete(ctx, apiclient.Nodes, abroad))
	})
	for _, name := range []string{home, abroad} {
		c.create(apiclient.Nodes, named(name))
		c.create(apiclient.Secrets.System(), named(name))
	}
	c.create(apiclient.Pods.System(), fmt.Sprintf(`{metadata: {name: %[1]s}, spec: {nodeName: %[1]s, serviceAccountName: flannel, tolerations: [{operator: Exists}],
  containers: [{name: a, image: a}], volumes: [{name: a, secret: {secretName: %[1]s}}]}}`, home))

	var token struct{ Status struct{ Token string } }
	must.Do(c, send(ctx, c.api, http.MethodPost, apiclient.ServiceAccounts.System().Named("flannel")+"/token",
		"{spec: {boundObjectRef: {apiVersion: v1, kind: Pod, name: "+home+"}}}", &token))
	c.flannel = c.withToken(token.Status.Token)

	c.create(apiclient.ClusterRoles, `{metadata: {name: `+editor.user+`}, rules: [{apiGroups: [""], resources: [configmaps], verbs: ["*"]}]}`)
	for namespace := range protect.ConfigMaps() {
		c.create(apiclient.RoleBindings.In(namespace), binding(editor.user, editor.user, editor))
	}
	c.create(apiclient.ClusterRoles, `{metadata: {name: `+deployer.user+`}, rules: [{apiGroups: [""], resources: [pods], verbs: [create]}]}`)
	c.create(apiclient.ClusterRoleBindings, binding(deployer.user, deployer.user, deployer))
	c.create(apiclient.Namespaces, podSecurity("baseline"))
	c.create(apiclient.ValidatingWebhooks, named(metalLBsWebhook))
	must.Do(c, revoke.Node(ctx, c.api, nil, revoked))
}

// admin is the mutant in which an identity is bound to cluster-admin.
func admin(who identity) mutant {
	const name = "identities-mutant"
	return func(c *cluster) (apply, undo func()) {
		return func() { c.create(apiclient.ClusterRoleBindings, binding(name, "cluster-admin", who)) },
			func() { must.Do(c, c.api.Delete(c.Context(), apiclient.ClusterRoleBindings, name)) }
	}
}

// podStays is the mutant in which the revoked node still has a pod.
func podStays(c *cluster) (apply, undo func()) {
	pod := fmt.Sprintf(`{metadata: {name: %[1]s}, spec: {nodeName: %[1]s, containers: [{name: a, image: a}], volumes: [{name: a, secret: {secretName: %s}}]}}`, revoked, abroad)
	return func() { c.create(apiclient.Pods.System(), pod) }, func() { must.Do(c, c.api.ForceDelete(c.Context(), apiclient.Pods.System(), revoked)) }
}

// unenforced is the mutant in which a namespace admits any pod.
func unenforced(c *cluster) (apply, undo func()) {
	set := func(level string) func() {
		return func() {
			must.Do(c, send(c.Context(), c.api, http.MethodPatch, apiclient.Namespaces.Named(guarded), podSecurity(level), nil))
		}
	}
	return set("privileged"), set("baseline")
}

// unbound is the mutant in which an admission policy has no binding.
func unbound(policy string) mutant {
	return func(c *cluster) (apply, undo func()) {
		var was map[string]any
		must.Do(c, c.api.Get(c.Context(), apiclient.PolicyBindings, policy, &was))
		metadata, _ := was["metadata"].(map[string]any)
		was["metadata"] = map[string]any{"name": policy, "labels": metadata["labels"]}
		text := must.Get(json.Marshal(was))(c)
		return func() { must.Do(c, c.api.ForceDelete(c.Context(), apiclient.PolicyBindings, policy)) },
			func() { c.create(apiclient.PolicyBindings, string(text)) }
	}
}
