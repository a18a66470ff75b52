package kube

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// The items of the CIS Kubernetes benchmark (v1.12, sections 1.2 to 1.4) that depend on flags,
// including those that require a flag to be absent.
func TestCISBenchmark(t *testing.T) {
	l, c := layout.Layout{}, three()
	api, sched, kcm := args(t, APIServer, l, c), args(t, Scheduler, l, c), args(t, ControllerManager, l, c)
	set := func(args map[string]string, names ...string) bool {
		return !slices.ContainsFunc(names, func(name string) bool { return args[name] == "" })
	}
	unset := func(args map[string]string, name string) bool { _, ok := args[name]; return !ok }
	has := func(args map[string]string, name, item string) bool {
		return slices.Contains(strings.Split(args[name], ","), item)
	}
	atLeast := func(args map[string]string, name string, n int) bool {
		got, err := strconv.Atoi(args[name])
		return err == nil && got >= n
	}
	ciphers := func(args map[string]string) bool {
		for s := range strings.SplitSeq(args["tls-cipher-suites"], ",") {
			if !strings.Contains(s, "_ECDHE_") || (!strings.Contains(s, "_GCM_") && !strings.Contains(s, "CHACHA20")) {
				return false
			}
		}
		return args["tls-min-version"] == "VersionTLS12"
	}
	timeout := must.Get(time.ParseDuration(api["request-timeout"]))(t)
	for _, c := range []struct {
		id, what string
		ok       bool
	}{
		{"1.2.1", "anonymous requests: only where authentication.yaml allows them (see TestAuthentication)", set(api, "authentication-config") && unset(api, "anonymous-auth")},
		{"1.2.2", "no static tokens unless asked for", unset(api, "token-auth-file")},
		{"1.2.3", "DenyServiceExternalIPs", has(api, "enable-admission-plugins", "DenyServiceExternalIPs")},
		{"1.2.4", "client certificate for kubelets", set(api, "kubelet-client-certificate", "kubelet-client-key")},
		{"1.2.5", "kubelets' certificates are verified", set(api, "kubelet-certificate-authority")},
		{"1.2.6", "not AlwaysAllow", !has(api, "authorization-mode", "AlwaysAllow")},
		{"1.2.7", "Node authorizer", has(api, "authorization-mode", "Node")},
		{"1.2.8", "RBAC", has(api, "authorization-mode", "RBAC")},
		{"1.2.10", "not AlwaysAdmit", !has(api, "enable-admission-plugins", "AlwaysAdmit")},
		{"1.2.12", "ServiceAccount admission stays on", unset(api, "disable-admission-plugins")},
		{"1.2.13", "NamespaceLifecycle admission stays on", unset(api, "disable-admission-plugins")},
		{"1.2.14", "NodeRestriction", has(api, "enable-admission-plugins", "NodeRestriction")},
		{"1.2.15", "no profiling", api["profiling"] == "false"},
		{"1.2.16", "audit log", set(api, "audit-log-path")},
		{"1.2.17", "audit log: 30 days", atLeast(api, "audit-log-maxage", 30)},
		{"1.2.18", "audit log: 10 files", atLeast(api, "audit-log-maxbackup", 10)},
		{"1.2.19", "audit log: 100 MB a file", atLeast(api, "audit-log-maxsize", 100)},
		{"1.2.20", "request timeout", timeout > 0 && timeout <= 5*time.Minute},
		{"1.2.21", "service account tokens are looked up", api["service-account-lookup"] == "true"},
		{"1.2.22", "service account key", set(api, "service-account-key-file", "service-account-signing-key-file")},
		{"1.2.23", "client certificate for etcd", set(api, "etcd-certfile", "etcd-keyfile")},
		{"1.2.24", "serving certificate", set(api, "tls-cert-file", "tls-private-key-file")},
		{"1.2.25", "client CA", set(api, "client-ca-file")},
		{"1.2.26", "etcd's certificate is verified", set(api, "etcd-cafile")},
		{"1.2.27", "encryption of secrets", set(api, "encryption-provider-config")},
		{"1.2.28", "a strong provider (see TestEncryption)", set(api, "encryption-provider-config")},
		{"1.2.29", "strong ciphers", ciphers(api)},
		{"1.2.30", "tokens in pods are not extended to a year", api["service-account-extend-token-expiration"] == "false"},
		{"1.3.1", "terminated pods are collected", atLeast(kcm, "terminated-pod-gc-threshold", 1)},
		{"1.3.2", "no profiling", kcm["profiling"] == "false"},
		{"1.3.3", "one identity a controller", kcm["use-service-account-credentials"] == "true"},
		{"1.3.4", "service account key", set(kcm, "service-account-private-key-file")},
		{"1.3.5", "root CA for pods", set(kcm, "root-ca-file")},
		{"1.3.6", "kubelets' serving certificates rotate (the default)", unset(kcm, "feature-gates")},
		{"1.3.7", "loopback only", kcm["bind-address"] == "127.0.0.1"},
		{"1.4.1", "no profiling", sched["profiling"] == "false"},
		{"1.4.2", "loopback only", sched["bind-address"] == "127.0.0.1"},
		{"3.2.1", "audit policy", set(api, "audit-policy-file")},
		{"beyond", "strong ciphers of the controller manager", ciphers(kcm)},
		{"beyond", "strong ciphers of the scheduler", ciphers(sched)},
		{"beyond", "etcd only over TLS", strings.HasPrefix(api["etcd-servers"], "https://")},
	} {
		if !c.ok {
			t.Errorf("CIS %s, %s: not so", c.id, c.what)
		}
	}
}

// Everything that kube-bench searches for exists: the names are in the command lines, and all
// paths are this master's.
func TestBench(t *testing.T) {
	text := must.Get(Bench(layout.Layout{}, three()))(t)
	must.Golden(t, "kube-bench.yaml", string(text), *update)
	moved, err := Bench(layout.Layout{Root: "/srv/m1"}, three())
	if err != nil || strings.Contains(strings.ReplaceAll(string(moved), "/srv/m1/", ""), " /") {
		t.Errorf("paths outside the root: %v\n%s", err, moved)
	}
}
