package kube

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// Times that determine how long an API server takes to stop.
const (
	requestTimeout = time.Minute      // the longest time that a request can take; kube-apiserver's default
	watchGrace     = 10 * time.Second // to end watches one by one instead of all at once
)

// memberTimeout is how long an API server waits for its own etcd member before it reports that it
// is not ready. It is longer than the cluster takes to replace a lost leader.
const memberTimeout = 800 * time.Millisecond

// serviceAccountIssuer is the "iss" of service account tokens, the same as kubeadm's. Changing it
// would invalidate all issued tokens.
const serviceAccountIssuer = "https://kubernetes.default.svc.cluster.local"

// loopbackAdvertise replaces the advertised address if the masters use loopback addresses, which
// kube-apiserver refuses to advertise. It is one of RFC 5737's documentation addresses, so it
// leads nowhere.
const loopbackAdvertise = "192.0.2.1"

// APIServer returns the command line of master's kube-apiserver: the program's path, then its
// flags. It returns an error for an unknown master, and for extraArgs that kube-apiserver does
// not accept together with hactl's flags.
func APIServer(l layout.Layout, c *config.Cluster, master string) ([]string, error) {
	h, err := on(l, c, master, "kube-apiserver")
	if err != nil {
		return nil, err
	}
	if err := checkExtraArgs(c.APIServer); err != nil {
		return nil, err
	}
	f := h.apiServer()
	f.override(c.APIServer.ExtraArgs)
	return f.argv(h.program("kube-apiserver")), nil
}

func (h host) apiServer() (f flags) {
	h.serving(&f)
	h.etcd(&f)
	h.authentication(&f)
	h.authorization(&f)
	h.serviceAccounts(&f)
	h.outgoing(&f)
	h.audit(&f)
	h.stopping(&f)
	f.emulate(h.cluster.Kubernetes.Emulation.APIServer)
	return f
}

// checkExtraArgs rejects flags that conflict with ours, so that the mistake is reported here and
// not in the log of a process that does not start.
func checkExtraArgs(a config.APIServer) error {
	if _, theirs := a.ExtraArgs["authentication-config"]; theirs {
		return nil // then anonymous requests and issuers are up to the user
	}
	for _, name := range slices.Sorted(maps.Keys(a.ExtraArgs)) {
		switch {
		case name == "anonymous-auth":
			return fmt.Errorf("apiServer.extraArgs.%s: anonymous requests are limited to the health paths by %s; "+
				"to change that, set extraArgs.authentication-config to your own file", name, authenticationName)
		case strings.HasPrefix(name, "oidc-"):
			return fmt.Errorf("apiServer.extraArgs.%s: kube-apiserver accepts no --oidc-* flags together with an authentication file; use apiServer.oidc", name)
		}
	}
	return nil
}

func (h host) serving(f *flags) {
	c := h.cluster
	if a, err := netip.ParseAddr(h.master.Address); err == nil && a.IsLoopback() {
		f.set("advertise-address", loopbackAdvertise)
		f.set("endpoint-reconciler-type", "none")
	} else {
		f.set("advertise-address", h.master.Address)
	}
	f.set("bind-address", h.master.Address)
	f.int("secure-port", c.APIServer.Port)
	f.set("tls-cert-file", h.pki("apiserver.crt"))
	f.set("tls-private-key-file", h.pki("apiserver.key"))
	f.tls()
	f.set("service-cluster-ip-range", c.Kubernetes.ServiceCIDR)
	f.bool("allow-privileged", true)
	f.list("enable-admission-plugins", "NodeRestriction", "DenyServiceExternalIPs")
}

// etcd connects the API server to its own master's member. While that does not run, the agent
// answers at the same address, and passes the calls on to another member (design/decisions/0006).
func (h host) etcd(f *flags) {
	f.list("etcd-servers", "https://"+h.cluster.EtcdLocalAddress(h.master))
	f.set("etcd-cafile", h.pki("etcd/ca.crt"))
	f.set("etcd-certfile", h.pki("apiserver-etcd-client.crt"))
	f.set("etcd-keyfile", h.pki("apiserver-etcd-client.key"))
	f.set("encryption-provider-config", EncryptionFile(h.Layout))
	f.bool("encryption-provider-config-automatic-reload", true)
	// The API server asks its member at most once in half of this time, and otherwise repeats the
	// last answer. So if the member hangs, /readyz succeeds until the first question has timed out.
	f.duration("etcd-healthcheck-timeout", memberTimeout)
	f.duration("etcd-readycheck-timeout", memberTimeout)
}

func (h host) authentication(f *flags) {
	f.set("client-ca-file", h.pki("ca.crt"))
	f.set("authentication-config", h.ownFile(authenticationName))
	f.bool("enable-bootstrap-token-auth", true)
	if file := h.cluster.APIServer.TokenAuthFile; file != "" {
		f.set("token-auth-file", file)
	}
	f.set("requestheader-client-ca-file", h.pki("front-proxy-ca.crt"))
	f.set("requestheader-allowed-names", "front-proxy-client")
	f.set("requestheader-username-headers", "X-Remote-User")
	f.set("requestheader-group-headers", "X-Remote-Group")
	f.set("requestheader-extra-headers-prefix", "X-Remote-Extra-")
}

func (h host) authorization(f *flags) {
	a := h.cluster.APIServer
	switch {
	case a.AuthorizationFile != "":
		f.set("authorization-config", a.AuthorizationFile)
	case a.OwnAuthorization() == "":
		f.list("authorization-mode", a.Authorizers()...)
	}
	if needsPolicy(a) {
		f.set("authorization-policy-file", h.ownFile(abacName))
	}
}

// needsPolicy reports whether ABAC can be among the authorizers, with the policy from the
// configuration. It does not look into the user's own authorization file.
func needsPolicy(a config.APIServer) bool {
	mayUseABAC := a.OwnAuthorization() != "" || slices.Contains(a.Authorizers(), "ABAC")
	return a.ABACPolicyFile != "" && mayUseABAC
}

// RBAC reports whether the API servers of c use role-based access control. If the authorization
// file cannot be read, the answer is no.
func RBAC(c *config.Cluster) bool {
	types, err := authorizers(c.APIServer)
	return err == nil && slices.Contains(types, "RBAC")
}

func (h host) serviceAccounts(f *flags) {
	f.set("service-account-issuer", serviceAccountIssuer)
	f.set("service-account-key-file", h.pki("sa.pub"))
	f.set("service-account-signing-key-file", h.pki("sa.key"))
	f.bool("service-account-lookup", true)
	// Otherwise the tokens in pods would be valid for a year instead of an hour.
	f.bool("service-account-extend-token-expiration", false)
}

// outgoing sets how the API server reaches kubelets and extension API servers, and authenticates to them.
func (h host) outgoing(f *flags) {
	f.set("kubelet-certificate-authority", h.pki("ca.crt"))
	f.set("kubelet-client-certificate", h.pki("apiserver-kubelet-client.crt"))
	f.set("kubelet-client-key", h.pki("apiserver-kubelet-client.key"))
	f.list("kubelet-preferred-address-types", "InternalIP", "ExternalIP", "Hostname")
	f.set("proxy-client-cert-file", h.pki("front-proxy-client.crt"))
	f.set("proxy-client-key-file", h.pki("front-proxy-client.key"))
	if h.cluster.Tunnels() {
		f.set(config.EgressFlag, h.ownFile(egressName))
	}
	// While masters are upgraded, API servers forward requests for resources that only another
	// version knows.
	hasPeers := len(h.cluster.Masters) > 1 && h.cluster.Kubernetes.Served().Minor() >= forwards
	if a, err := netip.ParseAddr(h.master.Address); err == nil && !a.IsLoopback() && hasPeers {
		f.set("peer-ca-file", h.pki("ca.crt"))
	}
}

// forwards is the first minor release whose API servers forward such requests by default.
const forwards = 36

func (h host) audit(f *flags) {
	f.set("audit-policy-file", h.ownFile(auditPolicyName))
	f.set("audit-log-path", AuditLog(h.Layout))
	f.int("audit-log-maxage", 30) // days
	f.int("audit-log-maxbackup", 10)
	f.int("audit-log-maxsize", 100) // MB
}

// stopping sets how a stopping server says goodbye to its clients: after its delay it closes its
// listener and sends them GOAWAY, and they reconnect elsewhere immediately. With
// shutdown-send-retry-after it would first answer 429 and "Retry-After: 5", and client-go would
// wait 5 s.
func (h host) stopping(f *flags) {
	f.duration("request-timeout", requestTimeout)
	f.duration("shutdown-delay-duration", ShutdownDelay(h.cluster))
	f.duration("shutdown-watch-termination-grace-period", watchGrace)
	// One in a thousand requests asks its client to reconnect, so that the load evens out after a
	// master has returned. A single server would only bother its clients.
	if len(h.cluster.Masters) > 1 {
		f.set("goaway-chance", "0.001")
	}
}

// ShutdownDelay is how long an API server continues to serve, with a failing /readyz, after it
// was told to stop: as long as the slowest balancer may need to notice (with every check of
// loadBalancer.check as late as possible and one of them timing out), and two seconds for
// balancers on busy workers.
func ShutdownDelay(c *config.Cluster) time.Duration {
	check := c.LoadBalancer.Check
	delay := time.Duration(max(check.Fall, 1))*check.Every + check.Timeout + 2*time.Second
	return delay.Round(time.Second)
}

// StopTimeout is how long a supervisor must wait between an API server's SIGTERM and SIGKILL: for
// its delay, the longest request and its watches. Less would cut off requests. Idle servers stop
// right after ShutdownDelay.
func StopTimeout(c *config.Cluster) time.Duration {
	return ShutdownDelay(c) + requestTimeout + watchGrace + 5*time.Second
}
