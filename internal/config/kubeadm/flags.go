package kubeadm

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

// kubeadm's names of the components, by ours.
var sections = map[string]string{config.KubeAPIServer: "apiServer", config.KubeScheduler: "scheduler", config.KubeControllerManager: "controllerManager"}

// adaptFlags turns flags into the fields that hactl has for them, and drops those with which its
// masters cannot work. The masters must be complete.
func (r *Result) adaptFlags() {
	c := r.Cluster
	r.oidc(c.APIServer.ExtraArgs)
	c.APIServer.ExtraArgs = r.adapt(config.KubeAPIServer, c.APIServer.ExtraArgs)
	for i, s := range c.Singletons {
		c.Singletons[i].ExtraArgs = r.adapt(s.Name, s.ExtraArgs)
	}
}

func (r *Result) adapt(component string, args map[string]string) map[string]string {
	c := r.Cluster
	// Certificates and checks go by these fields, not by the flags.
	fields := map[string]*string{"service-cluster-ip-range": &c.Kubernetes.ServiceCIDR, "cluster-cidr": &c.Kubernetes.ClusterCIDR}
	for _, name := range slices.Sorted(maps.Keys(args)) {
		value := args[name]
		why := cmp.Or(c.FlagFault(component, name, value), ofOneMachine(name, value))
		switch {
		case fields[name] != nil && value != "":
			*fields[name] = value
		case why != "":
			r.Left = append(r.Left, fmt.Sprintf("ClusterConfiguration.%s.extraArgs.%s (%s)", sections[component], name, why))
		default:
			if path.IsAbs(value) && name != "audit-log-path" && name != "etcd-prefix" && !strings.HasSuffix(name, "-dir") {
				r.Notes = append(r.Notes, fmt.Sprintf("every master needs %s, for --%s of %s", value, name, component))
			}
			continue
		}
		delete(args, name)
	}
	if len(args) == 0 {
		return nil
	}
	return args
}

// ofOneMachine returns why a flag is not taken over even if it looks harmless: the file may not
// name the master whose address it is, and hactl's masters are built differently.
func ofOneMachine(name, value string) string {
	switch a, _ := netip.ParseAddr(value); {
	case name == "advertise-address", name == "peer-advertise-ip", name == "bind-address" && !a.IsUnspecified() && !a.IsLoopback():
		return "each master uses its own address"
	case slices.Contains([]string{"etcd-servers", "etcd-servers-overrides", "etcd-cafile", "etcd-certfile", "etcd-keyfile"}, name):
		return "hactl runs its own etcd"
	case strings.HasPrefix(name, "leader-elect"):
		return "podmaster elects who runs it"
	}
	return ""
}

// oidc converts the --oidc-* flags, so that users and groups keep their names.
func (r *Result) oidc(args map[string]string) {
	if args["oidc-issuer-url"] == "" {
		return
	}
	if args["oidc-required-claim"] != "" {
		r.Notes = append(r.Notes, "OIDC is off: apiServer.oidc has no required claims, and would let more users in; write an apiServer.authenticationFile")
		return
	}
	take := func(name string) string { defer delete(args, name); return args[name] }
	o := &config.OIDC{
		IssuerURL: take("oidc-issuer-url"), ClientID: take("oidc-client-id"), CAFile: take("oidc-ca-file"),
		UsernameClaim: take("oidc-username-claim"), UsernamePrefix: take("oidc-username-prefix"),
		GroupsClaim: take("oidc-groups-claim"), GroupsPrefix: take("oidc-groups-prefix"),
	}
	// The flags' default prefixes are not hactl's.
	const none = "-"
	if o.UsernameClaim == "email" {
		o.UsernamePrefix = cmp.Or(o.UsernamePrefix, none)
	}
	o.UsernamePrefix = cmp.Or(o.UsernamePrefix, o.IssuerURL+"#")
	if o.GroupsClaim != "" {
		o.GroupsPrefix = cmp.Or(o.GroupsPrefix, none)
	}
	if o.CAFile != "" {
		r.Notes = append(r.Notes, fmt.Sprintf("every master needs %s, for apiServer.oidc.caFile", o.CAFile))
	}
	r.Cluster.APIServer.OIDC = o
}
