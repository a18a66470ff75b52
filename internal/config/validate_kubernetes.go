package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// oldestMinor is the first release whose API servers can restrict anonymous requests to the paths
// of health checks.
const oldestMinor = 32

func (k *checker) kubernetes(c *Cluster) {
	kube := c.Kubernetes
	_, own := c.APIServer.ExtraArgs["authentication-config"]
	own = own || strings.Contains(c.APIServer.ExtraArgs["feature-gates"], "AnonymousAuthConfigurableEndpoints=true") // v1.31 has it as an alpha feature
	switch {
	case !kubeVersion.MatchString(kube.Version):
		hint := ""
		if kubeVersion.MatchString("v" + kube.Version) {
			hint = "; did you mean v" + kube.Version + "?"
		}
		k.bad("kubernetes.version", kube.Version, "must be a release, as in v1.36.3%s", hint)
	case kube.Minor() < oldestMinor && !own:
		k.bad("kubernetes.version", kube.Version, "must be v1.%d or later: older API servers cannot restrict anonymous requests to health checks", oldestMinor)
	}
	if kube.BinDir == "" {
		k.bad("kubernetes.binDir", "", "missing: the directory with kube-apiserver and the other binaries")
	}
	k.file("kubernetes.binDir", kube.BinDir, false)
	k.schedulerStandby(kube.SchedulerStandby)
	if d := kube.ShutdownGracePeriod; d != 0 && d.Seconds() < 6 { // the kubelet wants a second for the critical pods' sixth
		k.bad("kubernetes.shutdownGracePeriod", formatDuration(d), "must be at least 6s, or 0 for pods that restart in place")
	}
	if len(validation.IsDNS1123Subdomain(kube.ClusterDomain)) > 0 || !isHost(kube.ClusterDomain) || strings.Trim(kube.ClusterDomain, "0123456789.") == "" {
		k.bad("kubernetes.clusterDomain", kube.ClusterDomain,
			"must be a DNS name in lower case, without a dot at its beginning or end, as in %s", DefaultClusterDomain)
	}
	services, pods := k.cidrs("kubernetes.serviceCIDR", kube.ServiceCIDR), k.cidrs("kubernetes.clusterCIDR", kube.ClusterCIDR)
	for _, service := range services {
		k.serviceRange(kube, service)
		if slices.ContainsFunc(pods, service.Overlaps) {
			k.bad("kubernetes.clusterCIDR", kube.ClusterCIDR, "overlaps kubernetes.serviceCIDR %s", service)
		}
	}
	for _, p := range pods {
		k.podRange(c, p)
	}
	if services != nil {
		k.serviceFamily(c, services[0])
	}
	if services != nil && pods != nil {
		k.dualStack(c, services, pods)
	}
	for i, m := range c.Masters {
		k.apart(kube, fmt.Sprintf("masters[%d].address", i), m.Address)
	}
}

// apart checks that an address is outside the ranges for services and pods.
func (k *checker) apart(kube Kubernetes, field, address string) {
	a, err := netip.ParseAddr(address)
	if err != nil {
		return // a name, or an address whose fault is reported already
	}
	for _, r := range []struct{ field, cidr string }{{"kubernetes.serviceCIDR", kube.ServiceCIDR}, {"kubernetes.clusterCIDR", kube.ClusterCIDR}} {
		for _, p := range ranges(r.cidr) {
			if p == p.Masked() && p.Contains(a) {
				k.bad(field, address, "lies inside %s %s", r.field, p)
			}
		}
	}
}

// cidrs checks a field with one range, or one of each family. It returns nil after a fault.
func (k *checker) cidrs(field, list string) []netip.Prefix {
	var all []netip.Prefix
	for value := range strings.SplitSeq(list, ",") {
		p, err := k.cidr(field, value)
		if err != nil {
			return nil
		}
		all = append(all, p)
	}
	if dualStack := len(all) == 2 && all[0].Addr().Is4() != all[1].Addr().Is4(); len(all) > 1 && !dualStack {
		k.bad(field, list, "one range, or for dual stack one of IPv4 and one of IPv6")
		return nil
	}
	return all
}

// dualStack checks that services and pods have the same families, if one of them has two.
func (k *checker) dualStack(c *Cluster, services, pods []netip.Prefix) {
	kube := c.Kubernetes
	switch {
	case len(services) < len(pods):
		k.bad("kubernetes.serviceCIDR", kube.ServiceCIDR, "dual stack needs two ranges here, too, as in 10.96.0.0/16,fd00:10:96::/112")
	case len(services) > len(pods):
		k.bad("kubernetes.clusterCIDR", kube.ClusterCIDR, "dual stack needs two ranges here, too, as in 10.244.0.0/16,fd00:10:244::/56")
	case len(pods) == 2 && pods[0].Addr().Is4() != services[0].Addr().Is4():
		k.bad("kubernetes.clusterCIDR", kube.ClusterCIDR, "the %s range must come first, as in kubernetes.serviceCIDR", family(services[0].Addr()))
	}
	for i, s := range c.Singletons {
		if size, set := s.ExtraArgs["node-cidr-mask-size"]; set && len(pods) == 2 && s.Name == KubeControllerManager {
			k.bad(fmt.Sprintf("singletons[%d].extraArgs.node-cidr-mask-size", i), size, "with dual stack, use node-cidr-mask-size-ipv4 and node-cidr-mask-size-ipv6")
		}
	}
}

func (k *checker) cidr(field, value string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(value)
	switch {
	case err != nil:
		err = errors.New("not a range of addresses, as in 10.96.0.0/16")
	case p != p.Masked():
		err = fmt.Errorf("is an address inside a range; write the range as %s", p.Masked())
	case p.Addr().IsMulticast() || p.Addr().IsLoopback() || p.Addr().IsUnspecified():
		err = errors.New("must be a range of unicast addresses")
	}
	if err != nil {
		k.bad(field, value, "%w", err)
	}
	return p, err
}

// serviceRange checks the size of the service range.
func (k *checker) serviceRange(kube Kubernetes, service netip.Prefix) {
	shortest := service.Addr().BitLen() - 20 // until 1.33, etcd stores a bitmap of the whole range
	if kube.Minor() >= 34 {
		shortest = 0
		if service.Addr().Is6() {
			shortest = 64
		}
	}
	switch longest := service.Addr().BitLen() - 3; {
	case service.Bits() < shortest:
		k.bad("kubernetes.serviceCIDR", kube.ServiceCIDR, "too large: kube-apiserver %s takes at most a /%d", kube.Version, shortest)
	case service.Bits() > longest:
		k.bad("kubernetes.serviceCIDR", kube.ServiceCIDR, "too small: kube-apiserver needs at least 8 addresses, /%d", longest)
	}
}

// serviceFamily checks that the service range has the masters' address family.
func (k *checker) serviceFamily(c *Cluster, service netip.Prefix) {
	if others := c.otherFamily(service); len(others) == 0 || len(others) < len(c.Masters) { // if some work, Warnings reports it
		return
	}
	want, example := "IPv6", "fd00:10:96::/112"
	if service.Addr().Is6() {
		want, example = "IPv4", "10.96.0.0/16"
	}
	if len(c.Kubernetes.ServiceRanges()) > 1 {
		k.bad("kubernetes.serviceCIDR", c.Kubernetes.ServiceCIDR, "the %s range must come first, because the masters' addresses have that family", want)
		return
	}
	k.bad("kubernetes.serviceCIDR", c.Kubernetes.ServiceCIDR,
		"must be %s, as the masters' addresses are, or kube-apiserver does not start; for example %s", want, example)
}

// otherFamily returns the masters whose addresses have another family than the service range: an
// API server does not start if it has to publish such an address as a service's endpoint.
func (c *Cluster) otherFamily(service netip.Prefix) (masters []int) {
	for _, flag := range []string{"advertise-address", "endpoint-reconciler-type", "service-cluster-ip-range"} {
		if _, theirs := c.APIServer.ExtraArgs[flag]; theirs {
			return nil
		}
	}
	for i, m := range c.Masters {
		a, ok := new(checker).address("", m.Address) // other faults of the address are reported elsewhere
		if ok && !a.IsLoopback() && a.Is4() != service.Addr().Is4() {
			masters = append(masters, i)
		}
	}
	return masters
}

// nodeRangeBits returns the prefix length of each node's part of the pod range, and how to change that length. fix is
// empty if kube-controller-manager may give the nodes no such parts.
func (c *Cluster) nodeRangeBits(pods netip.Prefix) (bits int, fix string) {
	i := c.singletonIndex(KubeControllerManager)
	if i < 0 {
		return 0, ""
	}
	args := c.Singletons[i].ExtraArgs
	for _, flag := range []string{"cluster-cidr", "controllers"} { // these flags can turn that off
		if _, theirs := args[flag]; theirs {
			return 0, ""
		}
	}
	if args["allocate-node-cidrs"] == "false" {
		return 0, ""
	}
	bits, flag := 24, "node-cidr-mask-size-ipv4"
	if pods.Addr().Is6() {
		bits, flag = 64, "node-cidr-mask-size-ipv6"
	}
	flags := []string{flag}
	if !c.Kubernetes.DualStack() {
		flags = append(flags, "node-cidr-mask-size")
	}
	for _, f := range flags {
		if n, err := strconv.Atoi(args[f]); err == nil && n > 0 {
			bits = n
		}
	}
	return bits, fmt.Sprintf("singletons[%d].extraArgs.%s gives them another size", i, flag)
}

// podRange checks that kube-controller-manager can give each node a part of the pod range.
func (k *checker) podRange(c *Cluster, pods netip.Prefix) {
	const most = 16 // the maximum difference between the prefix lengths of an IPv6 range and its parts
	switch part, fix := c.nodeRangeBits(pods); {
	case fix == "":
	case pods.Bits() > part:
		k.bad("kubernetes.clusterCIDR", c.Kubernetes.ClusterCIDR, "too small: kube-controller-manager gives each node a /%d of it; %s", part, fix)
	case pods.Addr().Is6() && part-pods.Bits() > most:
		k.bad("kubernetes.clusterCIDR", c.Kubernetes.ClusterCIDR,
			"too large: kube-controller-manager gives each node a /%d of it, and takes at most a /%d then; %s", part, part-most, fix)
	}
}
