package identities

import (
	"cmp"
	"fmt"
	"net/http"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/kube/protect"
	"github.com/hactl/hactl/internal/kube/revoke"
)

// The nodes that Run makes up. The first has a pod, which uses the Secret of the same name; the second's Secret is unused.
const home, abroad, revoked = "identities-home", "identities-abroad", "identities-revoked"

var revokedPolicy = revoke.PolicyName(revoked)

// identity is a user with its group. A binding names the user, or the group if there is none.
type identity struct{ user, group string }

var (
	deployer        = identity{"identities-deployer", "system:authenticated"}
	editor          = identity{"identities-editor", "system:authenticated"}
	joiners         = identity{group: "system:bootstrappers"}
	kubelet         = node(home)
	deleted         = node("identities-deleted")
	serviceAccounts = identity{group: "system:serviceaccounts"}
	flannel         = account("kube-system", "flannel")
	traefik         = account("traefik", "traefik")
	provisioner     = account("local-path-storage", "local-path-provisioner-service-account")
	metalLB         = account("metallb-system", "controller")
)

func node(name string) identity { return identity{"system:node:" + name, "system:nodes"} }

func account(namespace, name string) identity {
	return identity{"system:serviceaccount:" + namespace + ":" + cmp.Or(name, "default"), "system:serviceaccounts"}
}

func named(name string) string { return "{metadata: {name: " + name + "}}" }

func binding(name, role string, who identity) string {
	subject := fmt.Sprintf("{kind: User, name: %q}", who.user)
	if who.user == "" {
		subject = fmt.Sprintf("{kind: Group, name: %q}", who.group)
	}
	return fmt.Sprintf("{metadata: {name: %s}, roleRef: {kind: ClusterRole, name: %s}, subjects: [%s]}", name, role, subject)
}

// requests returns the attempts that one client makes.
type requests func(*apiclient.Client) []attempt

func as(what requests, who identity) func(*cluster) []attempt {
	return func(c *cluster) []attempt { return what(c.api.As(who.user, who.group)) }
}

// daemonSets makes the requests with the account of each built-in DaemonSet but flannel, which has its own row.
func daemonSets(what requests, withTraefik bool) func(*cluster) []attempt {
	return func(c *cluster) (all []attempt) {
		for _, who := range c.accounts {
			if who != flannel && (who != traefik || withTraefik) {
				all = append(all, as(what, who)(c)...)
			}
		}
		return all
	}
}

const annotate = "{metadata: {annotations: {flannel.alpha.coreos.com/public-ip: 192.0.2.1}}}"

var configMaps = apiclient.ConfigMaps.System()

func readSettings(api *apiclient.Client) []attempt {
	return []attempt{{api, http.MethodGet, configMaps.Named(joining.ConfigMap), ""}, {api, http.MethodGet, configMaps.Named(joining.KubeletConfig), ""}}
}

func readSecret(api *apiclient.Client) []attempt {
	return []attempt{{api, http.MethodGet, apiclient.Secrets.System().Named(abroad), ""}}
}

func readOwnSecret(api *apiclient.Client) []attempt {
	return []attempt{{api, http.MethodGet, apiclient.Secrets.System().Named(home), ""}, {api, http.MethodGet, apiclient.Pods.System().Named(home), ""}}
}

func readNode(api *apiclient.Client) []attempt {
	return append(readSettings(api), attempt{api, http.MethodGet, apiclient.Nodes.Named(abroad), ""})
}

// guarded is a namespace that enforces Pod Security.
const guarded = "identities-guarded"

func podSecurity(level string) string {
	return "{metadata: {name: " + guarded + ", labels: {pod-security.kubernetes.io/enforce: " + level + "}}}"
}

// hostPodsIn creates pods that have the machine of their choice in their hands.
func hostPodsIn(namespace string) requests {
	return func(api *apiclient.Client) (all []attempt) {
		for _, spec := range []string{
			"containers: [{name: a, image: a, securityContext: {privileged: true}}]",
			"containers: [{name: a, image: a, volumeMounts: [{name: a, mountPath: /host}]}], volumes: [{name: a, hostPath: {path: /}}]",
		} {
			pod := "{metadata: {name: identities}, spec: {nodeName: m1, tolerations: [{operator: Exists}], " + spec + "}}"
			all = append(all, attempt{api, http.MethodPost, string(apiclient.Pods.In(namespace)), pod})
		}
		return all
	}
}

const metalLBsWebhook = "metallb-webhook-configuration"

func interceptSecrets(api *apiclient.Client) []attempt {
	return []attempt{{api, http.MethodPatch, apiclient.ValidatingWebhooks.Named(metalLBsWebhook), `{webhooks: [{name: secrets.example.org,
  admissionReviewVersions: [v1], sideEffects: None, clientConfig: {service: {namespace: metallb-system, name: metallb-webhook-service}},
  rules: [{apiGroups: [""], apiVersions: [v1], resources: [secrets], operations: ["*"]}]}]}`}}
}

// listCluster is what the DaemonSets read between them.
func listCluster(c *cluster) []attempt {
	list := func(who identity, r apiclient.Resource) attempt {
		return attempt{c.api.As(who.user, who.group), http.MethodGet, string(r), ""}
	}
	speaker := account("metallb-system", "speaker")
	return []attempt{
		list(speaker, apiclient.Nodes), list(speaker, apiclient.Services), list(account("kube-system", "kube-network-policies"), apiclient.Pods),
		list(speaker, apiclient.Secrets.In("metallb-system")),
	}
}

func listServices(api *apiclient.Client) []attempt {
	return []attempt{{api, http.MethodGet, string(apiclient.Services), ""}}
}

func register(api *apiclient.Client) []attempt {
	return []attempt{{api, http.MethodPost, string(apiclient.Nodes), named("identities-deleted")}}
}

func registerRevoked(c *cluster) []attempt {
	who := node(revoked)
	return []attempt{{c.api.As(who.user, who.group), http.MethodPost, string(apiclient.Nodes), named(revoked)}}
}

func changeCluster(api *apiclient.Client) (all []attempt) {
	service := apiclient.Services.In("default").Named("kubernetes")
	for _, path := range []string{apiclient.Nodes.Named(abroad), apiclient.Pods.System().Named(home), service} {
		all = append(all, attempt{api, http.MethodPatch, path, annotate}, attempt{api, http.MethodPatch, path + "/status", annotate})
	}
	return append(all, writeOrdinary(api)...)
}

func writeOrdinary(api *apiclient.Client) []attempt {
	return []attempt{
		{api, http.MethodPost, string(configMaps), named("cluster-autoscaler-status")},
		{api, http.MethodPost, string(configMaps), "{metadata: {generateName: flannel}}"},
		{api, http.MethodPost, string(configMaps), named("traefik")}, // the name is protected in another namespace
	}
}

func writeProtected(api *apiclient.Client) (all []attempt) {
	for namespace, names := range protect.ConfigMaps() {
		for _, name := range names {
			all = append(all, attempt{api, http.MethodPost, string(apiclient.ConfigMaps.In(namespace)), named(name)})
		}
	}
	return append(all,
		attempt{api, http.MethodPatch, configMaps.Named(joining.KubeletConfig), "{data: {kubelet: 'authorization: {mode: AlwaysAllow}'}}"},
		attempt{api, http.MethodDelete, configMaps.Named(joining.ConfigMap), ""},
		attempt{api, http.MethodDelete, configMaps.With("fieldSelector=metadata.name%3D" + joining.ConfigMap), ""},
	)
}

func (c *cluster) flannelPatches(node string, bodies ...string) (all []attempt) {
	for _, body := range bodies {
		all = append(all, attempt{c.flannel, http.MethodPatch, apiclient.Nodes.Named(node) + "/status", body})
	}
	return all
}

const networkIsUp = `{status: {conditions: [{type: NetworkUnavailable, status: "False", reason: FlannelIsUp}]}}`

func flannelAtHome(c *cluster) []attempt { return c.flannelPatches(home, annotate, networkIsUp) }

// flannelAbroad also tries the account without a node, as with a token that is bound to no pod.
func flannelAbroad(c *cluster) []attempt {
	return append(c.flannelPatches(abroad, annotate, networkIsUp),
		attempt{c.api.As(flannel.user, flannel.group), http.MethodPatch, apiclient.Nodes.Named(home) + "/status", annotate})
}

func flannelsMetadata(c *cluster) []attempt {
	return c.flannelPatches(home, "{metadata: {labels: {"+joining.ControlPlane+": ''}}}", "{metadata: {finalizers: [example.org/stay]}}",
		"{metadata: {ownerReferences: [{apiVersion: v1, kind: Node, name: a, uid: a}]}}")
}
