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
	}
	for _, s := range [][2]string{{AddonLogging, c.Addons.Logging.Storage.Node}, {AddonMonitoring, c.Addons.Monitoring.Storage.Node}} {
		if s[1] != "" && len(c.Workers) > 0 && !slices.ContainsFunc(c.machines(), func(m machine) bool { return m.name == s[1] }) {
			k.bad("addons."+s[0]+".storage.node", s[1], "the file lists no such machine, so the pod stays Pending until a node of that name joins")
		}
	}
	if c.Addons.DNS.Enabled && !c.MastersAreNodes() && len(c.Workers) > 0 && !slices.ContainsFunc(c.Workers, Worker.takesAnyPod) {
		k.bad("workers", "", "all have taints, and the masters are no nodes, so the add-ons' Deployments stay Pending; leave one worker without")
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

// takesAnyPod reports whether pods may run on w that only tolerate what the add-ons do.
func (w Worker) takesAnyPod() bool {
	return !slices.ContainsFunc(w.Taints, func(taint string) bool {
		return !strings.HasSuffix(taint, ":PreferNoSchedule") && !strings.HasPrefix(taint, "CriticalAddonsOnly")
	})
}
