package kube

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
)

// hazard is what happens if the user gives one of some flags another value than ours.
type hazard struct {
	flags   string // with commas
	applies bool
	effect  string
}

// Hazards warns of the settings of Kubernetes' components that remove a protection, lock somebody out, or make
// another setting void. c must be valid.
func Hazards(c *config.Cluster) []*config.FieldError {
	plain := *c
	plain.APIServer.ExtraArgs = nil
	h := host{cluster: &plain}
	found := authorizerHazards(c.APIServer)
	found = append(found, judge("apiServer", c.APIServer.ExtraArgs, h.apiServer(), h.apiServerHazards)...)
	for i, s := range c.Singletons {
		ours := h.scheduler()
		if s.Name == config.KubeControllerManager {
			ours = h.controllerManager()
		}
		found = append(found, judge(fmt.Sprintf("singletons[%d]", i), s.ExtraArgs, ours, singletonHazards)...)
	}
	return found
}

func judge(path string, extra map[string]string, ours flags, hazards func(args map[string]string) []hazard) (found []*config.FieldError) {
	args := map[string]string{}
	for name, value := range extra {
		args[strings.ReplaceAll(name, "_", "-")] = value // as Kubernetes reads the name
	}
	all := append(hazards(args), tlsHazards(args)...)
	for _, name := range slices.Sorted(maps.Keys(args)) {
		own, isOurs := ours.values[name]
		if isOurs && sameValue(own, args[name]) {
			continue
		}
		for _, z := range all {
			if z.applies && listed(z.flags, name) {
				found = append(found, warning(path+".extraArgs."+name, args[name], z.effect))
			}
		}
	}
	return found
}

func warning(path, value, effect string) *config.FieldError {
	return &config.FieldError{Path: path, Value: value, Err: errors.New(effect)}
}

func sameValue(ours, theirs string) bool {
	on, err := strconv.ParseBool(theirs)
	sameSwitch := err == nil && ours == strconv.FormatBool(on)
	return ours == theirs || sameSwitch
}

func (h host) apiServerHazards(args map[string]string) []hazard {
	c, a := h.cluster, h.cluster.APIServer
	delay, _ := time.ParseDuration(args["shutdown-delay-duration"])
	return []hazard{
		{enablePlugins, !listed(args[enablePlugins]+","+args[disablePlugins], denyExternalIPs),
			"without DenyServiceExternalIPs, a Service can take the traffic for any address; add that plugin here, or to " + disablePlugins},
		{disablePlugins, listed(args[disablePlugins], nodeRestriction), "without NodeRestriction, one node can change all nodes and pods"},
		{disablePlugins, listed(args[disablePlugins], "ValidatingAdmissionPolicy"), "no policy then protects the ConfigMaps that machines follow"},
		{disablePlugins, listed(args[disablePlugins], "ServiceAccount"), "new pods get no token, so the add-ons cannot reach the API"},
		{"allow-privileged", true, "privileged pods are refused, such as those of kube-proxy"},

		{"authentication-config", true, "hactl no longer limits anonymous requests to the health checks; with apiServer.authenticationFile, it does"},
		{"authentication-config", a.OIDC != nil, "apiServer.oidc has no effect then, so its users are locked out"},
		{"anonymous-auth", sameValue("false", args["anonymous-auth"]), "the balancers' health checks are anonymous, so they find no API server ready"},
		{"token-auth-file", a.TokenAuthFile != "", "apiServer.tokenAuthFile has no effect then, so its users are locked out"},
		{"authorization-policy-file", a.ABACPolicyFile != "", "apiServer.abacPolicyFile has no effect then"},
		{"authorization-mode", !slices.Equal(a.Authorizers(), config.APIServer{}.Authorizers()), "apiServer.authorizationModes has no effect then"},
		{"enable-bootstrap-token-auth", true, "no node can join"},
		{"client-ca-file", true, "nodes, controllers and administrators are locked out, unless this file has the cluster's CA, also after a rotation"},
		{"tls-cert-file,tls-private-key-file", true, "nodes and pods only trust the cluster's CA; for a public name, use tls-sni-cert-key instead"},
		{"requestheader-client-ca-file,requestheader-allowed-names,proxy-client-cert-file,proxy-client-key-file", true,
			"aggregated APIs, such as metrics, fail unless the proxy's certificate has this CA and one of these names; no names admit all of the CA's"},
		{"requestheader-username-headers,requestheader-group-headers,requestheader-extra-headers-prefix", true,
			"aggregated APIs, such as metrics, only learn who calls from X-Remote-User, X-Remote-Group and X-Remote-Extra-: keep these in the lists"},

		{signingKeyFlag, true, "tokens of hactl's key are refused unless " + publicKeyFlag + " has that key, too; hactl does not rotate yours"},
		{"service-account-lookup", true, "a token in a Secret stays valid after the Secret is deleted"},
		{"service-account-extend-token-expiration", true, "the pods' tokens are valid for a year instead of an hour"},

		{"kubelet-certificate-authority", args["kubelet-certificate-authority"] == "", "API servers do not verify the kubelets' certificates"},
		{"kubelet-certificate-authority", args["kubelet-certificate-authority"] != "", "kubectl logs and exec fail, unless this file has the cluster's CA"},
		{"kubelet-client-certificate,kubelet-client-key", true, "kubectl logs and exec fail, unless the cluster's CA has issued this certificate"},
		{"kubelet-preferred-address-types", !strings.HasPrefix(args["kubelet-preferred-address-types"], "InternalIP") && !c.IsPractice(),
			"kubectl logs and exec fail, unless the masters reach such addresses and the kubelets' certificates have them; put InternalIP first"},
		{config.EgressFlag, c.Tunnels(), "it replaces hactl's tunnels to webhooks and aggregated APIs"},
		{"endpoint-reconciler-type", args["endpoint-reconciler-type"] != "lease", "the kubernetes Service may lead pods to no API server, or to a lost one"},
		{"service-cluster-ip-range", true, "certificates and DNS go by kubernetes.serviceCIDR, so pods may not reach the API; set that field instead"},

		{"etcd-servers,etcd-servers-overrides", true, "backups only have what is in hactl's etcd, and its failover only works without this flag"},
		{"etcd-cafile,etcd-certfile,etcd-keyfile", true, "hactl's etcd only works with certificates of its own CA, and hactl does not renew yours"},
		{"etcd-prefix", strings.Trim(args["etcd-prefix"], "/") != "registry", "a cluster that has run with another prefix seems empty"},
		{"encryption-provider-config", true, "existing Secrets cannot be read unless this file has their key; hactl does not rotate yours"},
		{"encryption-provider-config-automatic-reload", true, "hactl secrets rotate needs API servers that read their keys again"},

		{"audit-log-path", args["audit-log-path"] == "" && args["audit-webhook-config-file"] == "", "there is no audit log"},
		{"audit-policy-file", args["audit-policy-file"] == "", "nothing is written to the audit log"},
		{"shutdown-delay-duration", delay < ShutdownDelay(c), "requests fail when an API server stops: the balancers need " + ShutdownDelay(c).String()},
	}
}

func singletonHazards(args map[string]string) []hazard {
	controllers := args["controllers"]
	return []hazard{
		{"config", true, "kube-scheduler then ignores --kubeconfig and --profiling, so make sure that the file has " +
			"clientConnection: {kubeconfig: /etc/kubernetes/scheduler.conf} and enableProfiling: false"},
		{"kubeconfig,master", true, "the program may not follow the loss of a master, and hactl does not renew your credentials"},
		{"authentication-kubeconfig,authorization-kubeconfig,client-ca-file,requestheader-client-ca-file,requestheader-allowed-names", true,
			"this changes who may read the program's metrics, and may lock out the add-on monitoring"},
		{"leader-elect", true, "after podmaster's election, a take-over also waits for Kubernetes' own, and no scheduler is kept warm"},

		{"controllers", !listed(controllers, "*"), "without *, every controller that is not listed is off"},
		{"controllers", listed(controllers, "-tokencleaner", "-token-cleaner-controller"), "expired tokens for joining are no longer deleted"},
		{"controllers", listed(controllers, "-csrapproving", "-certificatesigningrequest-approving-controller", "-csrsigning",
			"-certificatesigningrequest-signing-controller"), "no node can join or renew its certificate, unless another program does that work"},
		{"use-service-account-credentials", true, "the controllers lose their permissions, which RBAC gives to their service accounts"},
		{"cluster-cidr,service-cluster-ip-range", true, "the add-ons go by kubernetes.clusterCIDR and serviceCIDR; set those fields instead"},
		{"root-ca-file", true, "pods do not trust the API servers, unless this file has the cluster's CA, also after a rotation"},
		{"service-account-private-key-file", true, "new tokens in Secrets are refused, unless the API server's " + publicKeyFlag + " has this key"},
		{"cluster-signing-cert-file,cluster-signing-key-file", true, "nodes that join or renew are locked out, unless the API servers trust this signer"},
	}
}

func tlsHazards(args map[string]string) []hazard {
	version, suites := args["tls-min-version"], args["tls-cipher-suites"]
	weak := strings.Contains(suites, "TLS_RSA") || strings.Contains(suites, "CBC") || strings.Contains(suites, "RC4")
	serves := suites == "" || version == "VersionTLS13" || listed(suites, "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256")
	return []hazard{
		{"tls-min-version", version == "VersionTLS10" || version == "VersionTLS11", "this admits versions of TLS that are no longer safe"},
		{"tls-cipher-suites", weak || suites == "", "this admits ciphers without forward secrecy or authenticated encryption"},
		{"tls-cipher-suites", !serves, "the program does not start: add TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, which HTTP/2 needs"},
		{"profiling", true, "the program serves /debug/pprof"},
	}
}

// authorizerHazards judges the modes, wherever they are set. It does not open the user's own file of authorizers.
func authorizerHazards(a config.APIServer) (found []*config.FieldError) {
	path, modes := "apiServer.authorizationModes", strings.Join(a.Authorizers(), ",")
	if _, theirs := a.ExtraArgs["authorization-mode"]; theirs {
		path = "apiServer.extraArgs.authorization-mode"
	}
	switch {
	case a.OwnAuthorization() != "":
	case modes == "" || listed(modes, "AlwaysAllow"): // which is kube-apiserver's default
		found = append(found, warning(path, modes, "every user and every pod may do everything; write Node,RBAC"))
	case !listed(modes, "Node") || !listed(modes, "RBAC"):
		found = append(found, warning(path, modes, "kubelets get their permissions from Node, and controllers, balancers and admin.conf from RBAC: keep both"))
	}
	return found
}

// NewHazards returns what Hazards finds in c but not in was, and what the change itself does to a cluster that has run with was.
func NewHazards(was, c *config.Cluster) []*config.FieldError {
	known := Hazards(was)
	found := slices.DeleteFunc(Hazards(c), func(f *config.FieldError) bool {
		return slices.ContainsFunc(known, func(k *config.FieldError) bool { return k.Error() == f.Error() })
	})
	for _, z := range []hazard{
		{issuerFlag, was.APIServer.ExtraArgs[issuerFlag] != serviceAccountIssuer, "the pods' tokens are refused, until the pods restart or get new ones"},
		{signingKeyFlag, true, "the tokens of that key may be refused"},
		{"etcd-prefix", strings.Trim(was.APIServer.ExtraArgs["etcd-prefix"], "/") != "registry", "the cluster seems empty with another one"},
		{"encryption-provider-config", true, "the Secrets that its key has encrypted cannot be read without that key"},
	} {
		if from, to := was.APIServer.ExtraArgs[z.flags], c.APIServer.ExtraArgs[z.flags]; z.applies && from != "" && from != to {
			found = append(found, warning("apiServer.extraArgs."+z.flags, to, fmt.Sprintf("it was %q: %s", from, z.effect)))
		}
	}
	if from, to := was.APIServer.OIDC, c.APIServer.OIDC; from != nil && to != nil && renames(*from, *to) {
		found = append(found, warning("apiServer.oidc", "", "users or groups get other names, so their role bindings no longer match"))
	}
	return found
}

func renames(from, to config.OIDC) bool {
	users := cmp.Or(from.UsernameClaim, "sub") != cmp.Or(to.UsernameClaim, "sub") || prefix(from.UsernamePrefix) != prefix(to.UsernamePrefix)
	if users || from.GroupsClaim == "" {
		return users
	}
	return from.GroupsClaim != to.GroupsClaim || prefix(from.GroupsPrefix) != prefix(to.GroupsPrefix)
}
