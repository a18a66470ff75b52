package plan

import (
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
)

// EncryptionFlag is among the API servers' extraArgs if the cluster has its own encryption, which it keeps.
const EncryptionFlag = "encryption-provider-config"

const removeFlag = "remove the flag from the manifests of all masters"

// kept has Kubernetes' defaults of flags for which hactl's defaults would break something that works.
var kept = map[string]string{
	"kubelet-certificate-authority":           "",      // kubeadm's kubelets sign their own certificates
	"authentication-config":                   "",      // kubeadm join reads cluster-info anonymously
	"service-account-extend-token-expiration": "true",  // some pods never read their token again
	"allocate-node-cidrs":                     "false", // the pod network has its own ranges
	"terminated-pod-gc-threshold":             "12500",
}

// auditRetention returns Kubernetes' defaults for a cluster that writes an audit log already. With hactl's defaults, the first
// API server would delete most of the rotated logs.
func auditRetention(minor int) map[string]string {
	if minor < 36 {
		return map[string]string{"audit-log-maxage": "0", "audit-log-maxbackup": "0", "audit-log-maxsize": "100"} // 0 keeps all
	}
	return map[string]string{"audit-log-maxage": "366", "audit-log-maxbackup": "100", "audit-log-maxsize": "100"}
}

// added has the other flags that only hactl sets, by their beginnings, and what users notice of them.
var added = map[string]string{
	"audit-":           "The API servers write an audit log, by default to /var/log/hactl.",
	"tls-min-version":  "",
	"tls-cipher-":      "Kubernetes' components only accept TLS ciphers with forward secrecy and authenticated encryption.",
	"profiling":        "Kubernetes' components no longer serve /debug/pprof.",
	"goaway-chance":    "API servers ask one in a thousand requests to reconnect, which spreads the load.",
	"encryption-provi": "", // it encrypts nothing before hactl adopt commit

	// These have Kubernetes' defaults, or only concern hactl's own parts.
	"bind-address": "", "secure-port": "", "tls-cert-file": "", "tls-private-key-file": "", "client-ca-file": "", "requestheader-": "",
	"etcd-healthcheck-": "", "etcd-readycheck-": "", "request-timeout": "", "shutdown-": "", "peer-ca-file": "", "service-account-lookup": "",
	"flex-volume-plugin-dir": "", "cluster-cidr": "", "service-cluster-ip-range": "", "leader-elect": "", "authorization-mode": "",
}

// extraArgs returns the flags with which hactl's component behaves like that of m. plain is the configuration without any.
func (p *Plan) extraArgs(plain *config.Cluster, m master, component string) map[string]string {
	var l layout.Layout
	argv, err := kube.APIServer(l, plain, m.name())
	if component != APIServer {
		argv, err = kube.Singleton(l, plain, m.name(), component)
	}
	if err != nil {
		p.Refuse("hactl cannot run this cluster", "%v", err)
	}
	ours, _ := parseFlags(argv)
	theirs, _ := parseFlags(m[component].Argv())
	args := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(theirs)) {
		value := theirs[name]
		own, set := ours[name]
		switch {
		case set && own == value && path.Dir(value) == l.Kubernetes() && !strings.HasSuffix(value, ".conf"):
			args[name] = value // this is the user's file, which hactl would otherwise replace by its own
		case set && own == value, replaced(m, component, name, value):
		case strings.HasPrefix(own, l.PKI()), strings.HasSuffix(own, ".conf"):
			p.Refuse("use kubeadm's usual files", "%s: --%s is %q, and hactl needs %s", component, name, value, own)
		case slices.Contains([]string{"config", "master", kube.EmulateFlag, "endpoint-reconciler-type", "anonymous-auth", "cert-dir"}, name):
			p.Refuse(removeFlag, "%s: hactl cannot take over --%s=%s", component, name, value)
		default:
			args[name] = value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(ours)) {
		switch _, set := theirs[name]; {
		case set:
		case theirs["audit-log-path"] != "" && strings.HasPrefix(name, "audit-log-max"):
			args[name] = auditRetention(plain.Kubernetes.Minor())[name]
		default:
			p.onlyOurs(args, component, name)
		}
	}
	if plugins, set := args["enable-admission-plugins"]; set && !strings.Contains(plugins+theirs["disable-admission-plugins"], "NodeRestriction") {
		p.Differs("The admission plugin NodeRestriction is on, so a kubelet can only change its own node and pods.")
	}
	return args
}

// onlyOurs handles a flag that hactl sets and the cluster does not.
func (p *Plan) onlyOurs(args map[string]string, component, name string) {
	if name == "authentication-config" && args["oidc-issuer-url"] != "" { // hactl's file has the issuer
		p.Differs("Anonymous requests only get the health checks, so kubeadm join needs --discovery-file instead of a token alone.")
		return
	}
	if value, keep := kept[name]; keep {
		args[name] = value
		return
	}
	for beginning, noticed := range added {
		if strings.HasPrefix(name, beginning) {
			if noticed != "" {
				p.Differs("%s", noticed)
			}
			return
		}
	}
	p.Refuse("add the flag to the manifests of all masters", "%s runs without --%s, which hactl sets", component, name)
}

// replaced reports whether hactl's own value of a flag does the same as m's.
func replaced(m master, component, name, value string) bool {
	switch name {
	case "secure-port":
		return component == APIServer // the balancer takes the port
	case "bind-address":
		a, _ := netip.ParseAddr(value)
		return component == APIServer && a.IsUnspecified()
	case "etcd-servers":
		return slices.Contains([]string{"https://127.0.0.1:2379", "https://[::1]:2379", config.Master{Address: m.address()}.EtcdClientURL()}, value)
	case "cluster-signing-cert-file":
		return value == layout.Layout{}.PKI()+"/ca.crt"
	case "anonymous-auth":
		return value == "true"
	case "endpoint-reconciler-type":
		return value == "lease"
	}
	return strings.HasPrefix(name, electFlag)
}

const electFlag = "leader-elect"

// election returns the flags with which hactl's copy of a component takes part in the election of m's.
// podmaster alone would let hactl's copy run beside kubeadm's.
func (p *Plan) election(m master, component string) map[string]string {
	args, _ := parseFlags(m[component].Argv())
	maps.DeleteFunc(args, func(name, _ string) bool { return !strings.HasPrefix(name, electFlag) })
	if value, set := args[electFlag]; set && value != "true" {
		p.Refuse(removeFlag, "%s has --%s=%s, so it would work at the same time as hactl's", component, electFlag, value)
	}
	args[electFlag] = "true"
	return args
}

// Elections has those flags by component. They are not in the user's file, which stays valid after the commit.
type Elections map[string]map[string]string

// takeElections moves the election's flags out of c.
func takeElections(c *config.Cluster) Elections {
	e := Elections{}
	for _, s := range c.Singletons {
		e[s.Name] = map[string]string{}
		for name, value := range s.ExtraArgs {
			if strings.HasPrefix(name, electFlag) {
				e[s.Name][name] = value
				delete(s.ExtraArgs, name)
			}
		}
	}
	return e
}

// Join lets c's scheduler and controller manager take part in kubeadm's elections.
func (e Elections) Join(c *config.Cluster) {
	for i, s := range c.Singletons {
		flags := map[string]string{}
		maps.Copy(flags, s.ExtraArgs)
		maps.Copy(flags, e[s.Name])
		c.Singletons[i].ExtraArgs = flags
	}
}

// ListensEverywhere reports whether an API server with that command line serves at all addresses of its machine.
func ListensEverywhere(argv []string) bool {
	flags, _ := parseFlags(argv)
	a, err := netip.ParseAddr(flags["bind-address"])
	return err != nil || a.IsUnspecified()
}
