package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Warnings lists what is allowed but probably not intended. c must be valid.
func (c *Cluster) Warnings() []*FieldError {
	k := &checker{}
	if c.Etcd.Quota > 8<<30 {
		k.bad("etcd.quota", c.Etcd.Quota, "etcd suggests at most 8Gi: starting, defragmenting and restoring take minutes beyond")
	}
	k.faults = append(k.faults, FieldErrors(c.CheckMasterCount())...)
	k.idleProtection(c.Addons.Storage, c.Etcd.Backup)
	if pause := c.Addons.Storage.Backup.MaxPause; pause > 10*time.Second {
		k.bad("addons.storage.backup.maxPause", formatDuration(pause),
			"a paused pod fails its probes, and by default the kubelet restarts it after 20 to 30s; better 10s at most")
	}
	for i, s := range c.Singletons {
		if s.TTL > time.Minute {
			k.bad(fmt.Sprintf("singletons[%d].ttl", i), formatDuration(s.TTL), "after its master is lost, it does not run for that long")
		}
	}
	for _, name := range []string{KubeScheduler, KubeControllerManager} {
		if c.singletonIndex(name) < 0 {
			k.bad("singletons", "", "%s is missing; a list replaces the default one, so include everything that should run", name)
		}
	}
	service := c.Kubernetes.ServiceRanges()[0]
	if pods := c.Kubernetes.PodRanges()[0]; pods.Addr().Is4() != service.Addr().Is4() {
		k.bad("kubernetes.clusterCIDR", pods, "another address family than kubernetes.serviceCIDR %s: services could not reach their pods", service)
	}
	for _, i := range c.otherFamily(service) {
		k.bad(fmt.Sprintf("masters[%d].address", i), c.Masters[i].Address,
			"another address family than kubernetes.serviceCIDR %s: kube-apiserver does not start there", service)
	}
	if c.Etcd.Election < 10*c.Etcd.Heartbeat {
		k.bad("etcd.election", formatDuration(c.Etcd.Election), "etcd suggests at least 10 times etcd.heartbeat %s", formatDuration(c.Etcd.Heartbeat))
	}
	switch after := c.Etcd.ReplaceAfter; {
	case after == 0:
	case c.Discovery == nil && !c.HasSpares():
		k.bad("etcd.replaceAfter", formatDuration(after), "no master is a spare (masters[].spare: true), so none can replace a lost one")
	case after < 15*time.Minute:
		k.bad("etcd.replaceAfter", formatDuration(after), "some servers take longer than that to boot")
	}
	k.fit(c)
	if c.HasCloud() && c.Addons.ByName(AddonLoadBalancer).Enabled {
		k.bad("addons.loadBalancer", "", "if your cloud controller makes balancers, too, both serve the same Services: turn one of them off")
	}
	if o := c.APIServer.OIDC; o != nil && strings.Contains(o.IssuerURL, "/.well-known/") {
		issuer, _, _ := strings.Cut(o.IssuerURL, "/.well-known/")
		k.bad("apiServer.oidc.issuerURL", o.IssuerURL, "nobody can log in: write the issuer that this document names, probably %s", issuer)
	}
	k.inHome("apiServer.extraArgs", c.APIServer.ExtraArgs)
	for i, s := range c.Singletons {
		k.inHome(fmt.Sprintf("singletons[%d].extraArgs", i), s.ExtraArgs)
	}
	if len(c.Etcd.Backup.To) == 0 {
		k.bad("etcd.backup.to", "", "no backups are made")
	}
	return k.faults
}

// inHome warns of flags that name a file of another user.
func (k *checker) inHome(path string, args map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(args)) {
		if strings.HasPrefix(args[name], "/home/") {
			k.bad(path+"."+name, args[name], "units have no capabilities, so they only read it if everybody may; better keep it in /etc/kubernetes")
		}
	}
}

// Misplaced reports a control-plane endpoint among the addresses of services or pods: a new cluster would hide it
// from its own nodes. Validate allows it, since a running cluster may live with it: its network plugin
// may choose the pods' addresses itself. c must be valid.
func (c *Cluster) Misplaced() []*FieldError {
	k := &checker{}
	k.apart(c.Kubernetes, "frontDoor.host", c.FrontDoor.Host)
	return k.faults
}
