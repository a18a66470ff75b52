package config

import (
	"slices"
	"strings"
)

// fit warns of settings that do not fit the machines that the file lists. Others may join without being listed.
func (k *checker) fit(c *Cluster) {
	nodes := slices.DeleteFunc(c.machines(), func(m machine) bool { return !m.node })
	for _, pods := range c.Kubernetes.PodRanges() {
		bits, fix := c.nodeRangeBits(pods)
		if spare := bits - pods.Bits(); fix != "" && spare >= 0 && spare < 30 && 1<<spare < len(nodes) {
			k.bad("kubernetes.clusterCIDR", pods, "too small: only %d of the %d nodes get a /%d for their pods; %s", 1<<spare, len(nodes), bits, fix)
		}
		if hostBits := pods.Addr().BitLen() - bits; c.Addons.Network.Enabled && fix != "" && hostBits >= 2 && hostBits < 30 {
			k.maxPods(c, nodes, 1<<hostBits-3) // without the first address, the last, and the bridge's
		}
	}
	for _, s := range [][2]string{{AddonLogging, c.Addons.Logging.Storage.Node}, {AddonMonitoring, c.Addons.Monitoring.Storage.Node}} {
		if s[1] != "" && len(c.Workers) > 0 && !slices.ContainsFunc(c.machines(), func(m machine) bool { return m.name == s[1] }) {
			k.bad("addons."+s[0]+".storage.node", s[1], "the file lists no such machine, so the pod stays Pending until a node of that name joins")
		}
	}
	if c.Addons.DNS.Enabled && len(nodes) > 0 && !slices.ContainsFunc(nodes, machine.takesAnyPod) {
		k.bad(nodes[0].at+".taints", "", "all nodes have taints, so the add-ons' Deployments stay Pending; leave one node without")
	}
	reservesAsWorkers := slices.ContainsFunc(c.Masters, func(m Master) bool { return m.Kubelet["kubeReserved"] == nil })
	if c.Kubelet["kubeReserved"] != nil && c.MastersAreNodes() && len(c.Workers) > 0 && reservesAsWorkers {
		k.bad("kubelet.kubeReserved", "", "it also replaces what the masters keep from pods for the control plane; give the masters their own")
	}
	for i, m := range c.machines() {
		switch isHost := m.address == c.FrontDoor.Host; {
		case isHost && i >= len(c.Masters):
			k.bad("frontDoor.host", m.address, "is the worker %s, which does not serve the API to other machines; leave it out, or set frontDoor.vip", m.name)
		case isHost && c.several() && !strings.HasPrefix(m.address, "127."):
			k.bad("frontDoor.host", m.address, "is the master %s, so clients lose the API with that one machine; leave it out, or set frontDoor.vip", m.name)
		}
		for _, vip := range c.FrontDoor.VIPs() {
			if vip.String() == m.second {
				k.bad("frontDoor.vip", vip, "is %s.secondAddress: choose a free address", m.at)
			}
		}
	}
}

// maxPods warns of the first node that takes more pods than it has addresses for.
func (k *checker) maxPods(c *Cluster, nodes []machine, addresses int) {
	for _, m := range nodes {
		if limit, _ := c.With(m.Tuning).Kubelet["maxPods"].(float64); int(limit) > addresses {
			at := "kubelet.maxPods"
			if m.Kubelet["maxPods"] != nil {
				at = m.at + "." + at
			}
			k.bad(at, int(limit),
				"a node has addresses for %d pods, and further ones do not start; lower it, or kube-controller-manager's node-cidr-mask-size", addresses)
			return
		}
	}
}

// takesAnyPod reports whether pods may run on m that only tolerate what the add-ons do.
func (m machine) takesAnyPod() bool {
	return !slices.ContainsFunc(m.taints, func(taint string) bool {
		isTolerated := strings.HasPrefix(taint, "CriticalAddonsOnly") || taint == "node-role.kubernetes.io/control-plane:NoSchedule"
		return !isTolerated && !strings.HasSuffix(taint, ":PreferNoSchedule")
	})
}
