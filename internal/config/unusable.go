package config

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"filippo.io/age"
)

// KubeAPIServer is the name of the API server's binary.
const KubeAPIServer = "kube-apiserver"

// Unusable lists settings that are well-formed, but with which a part of the cluster cannot work.
// `config validate` and new masters refuse them. Load does not, because earlier releases accepted
// them, and one such setting must not keep etcd from starting. c must be valid.
func (c *Cluster) Unusable() []*FieldError {
	k := &checker{}
	flags := func(path, component string, args map[string]string) {
		for _, name := range slices.Sorted(maps.Keys(args)) {
			if why := c.FlagFault(component, name, args[name]); why != "" {
				k.bad(path+"."+name, args[name], "%s", why)
			}
		}
	}
	flags("apiServer.extraArgs", KubeAPIServer, c.APIServer.ExtraArgs)
	for i, s := range c.Singletons {
		flags(fmt.Sprintf("singletons[%d].extraArgs", i), s.Name, s.ExtraArgs)
	}
	for i, r := range c.Etcd.Backup.Recipients {
		if _, err := age.ParseX25519Recipient(r); err != nil {
			k.bad(fmt.Sprintf("etcd.backup.recipients[%d]", i), r, "its checksum is wrong, so no backup could be made: copy it again from age-keygen -y")
		}
	}
	if d := c.Discovery; d != nil && len(d.Seeds) > d.Expect {
		k.bad("discovery.seeds", len(d.Seeds), "each seed becomes a master, but discovery.expect is %d", d.Expect)
	}
	return append(k.faults, c.UnusableAddresses()...)
}

// UnusableAddresses is the part of Unusable with which a cluster may be running, and which must not hold up its upgrade.
func (c *Cluster) UnusableAddresses() []*FieldError {
	k := &checker{}
	k.unusableBackups(c.Etcd.Backup)
	k.exceptions(c.Proxy, IsProxyException)
	return append(k.faults, FieldErrors(c.Images.CheckMirror())...)
}

// removedFlags are common in old configurations, and unknown to the supported releases of
// Kubernetes. Preflight finds all others, by asking the binaries.
var removedFlags = []string{
	"address", "port", "insecure-bind-address", "insecure-port", "basic-auth-file", "kubelet-https", "enable-swagger-ui",
	"service-account-api-audiences", "experimental-encryption-provider-config", "experimental-cluster-signing-duration",
	"pod-eviction-timeout", "logtostderr", "alsologtostderr", "log-dir", "log-file",
}

// FlagFault returns why a component of Kubernetes cannot work with a flag on every master of c;
// empty if no reason is known.
func (c *Cluster) FlagFault(component, name, value string) string {
	switch {
	case slices.Contains(removedFlags, name):
		return "Kubernetes no longer has this flag"
	case component == KubeAPIServer:
		return c.apiServerFlagFault(name, value)
	}
	i := c.singletonIndex(component)
	ownProbe := i >= 0 && c.Singletons[i].HealthURL != ""
	probedElsewhere := ownProbe && !c.several()
	port := map[string]int{KubeScheduler: SchedulerPort, KubeControllerManager: ControllerManagerPort}[component]
	switch a, _ := netip.ParseAddr(value); {
	case name == "bind-address" && !a.IsUnspecified() && !a.IsLoopback() && !probedElsewhere:
		return "it runs on any master, and its health is checked on loopback: write 0.0.0.0, or leave it out"
	case name == "secure-port" && value != strconv.Itoa(port) && !ownProbe:
		return fmt.Sprintf("its health is checked on port %d: leave it out, or set healthURL", port)
	}
	return ""
}

func (c *Cluster) apiServerFlagFault(name, value string) string {
	_, ownAuthentication := c.APIServer.ExtraArgs["authentication-config"]
	a, _ := netip.ParseAddr(value)
	aMaster := slices.ContainsFunc(c.Masters, func(m Master) bool { own, err := netip.ParseAddr(m.Address); return err == nil && own == a })
	ofCloud := name == "cloud-provider" || name == "cloud-config"
	advertises := name == "advertise-address" || name == "peer-advertise-ip"
	ofOneMachine, ofOnlyMaster := aMaster || c.isSeed(a), aMaster && !c.several()
	switch {
	case strings.HasPrefix(name, "oidc-"):
		return "kube-apiserver accepts no --oidc-* flags together with an authentication file; use apiServer.oidc or apiServer.authenticationFile"
	case ofCloud && c.Kubernetes.Minor() >= 33:
		return "kube-apiserver no longer has this flag"
	case name == "anonymous-auth" && !ownAuthentication:
		return "hactl limits anonymous requests to the health checks; apiServer.authenticationFile can allow more"
	case advertises && c.several() && ofOneMachine:
		return "all masters would advertise the address of one; without the flag, each has its own"
	case name == "bind-address" && !a.IsUnspecified() && !ofOnlyMaster:
		return "each API server must listen on its own master's address; without the flag, it does"
	case name == "secure-port" && value != strconv.Itoa(c.APIServer.Port):
		return fmt.Sprintf("the balancers connect to apiServer.port, %d; set that instead", c.APIServer.Port)
	}
	return ""
}

// isSeed reports whether discovery names a as the address of a master.
func (c *Cluster) isSeed(a netip.Addr) bool {
	return c.Discovery != nil && a.IsValid() && slices.ContainsFunc(c.Discovery.Seeds, func(seed string) bool {
		alone, _ := netip.ParseAddr(seed)
		withPort, _ := netip.ParseAddrPort(seed)
		return alone == a || withPort.Addr() == a
	})
}

// several reports whether the cluster has more than one machine.
func (c *Cluster) several() bool {
	discoversSeveral := c.Discovery != nil && c.Discovery.Expect > 1
	return len(c.Masters) > 1 || discoversSeveral
}
