package preflight

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

// Flow is traffic that one machine must be able to send to another.
type Flow struct {
	Network string // tcp or udp
	From    netip.Addr
	To      netip.AddrPort
}

// Flows lists what the machine from must reach on the machine to. FirewallRules admits all of it.
func Flows(c *config.Cluster, from, to config.Machine) (flows []Flow) {
	sources, targets := addressesOf(c, from), addressesOf(c, to)
	add := func(network string, target netip.Addr, port int) {
		if i := slices.IndexFunc(sources, func(a netip.Addr) bool { return a.Is4() == target.Is4() }); i >= 0 {
			flows = append(flows, Flow{network, sources[i], netip.AddrPortFrom(target, uint16(port))}) //nolint:gosec // the configuration is valid
		}
	}
	if m, ok := c.MasterByName(to.Name); ok {
		forNodes := []int{c.FrontDoor.Port, c.APIServer.Port, c.APIServer.Egress.Port, config.MasterWitnessPort}
		for _, p := range c.Ports(m) {
			if needed := from.Master || slices.Contains(forNodes, p.Port); needed && p.Address == m.Address {
				for _, network := range networks(p) {
					add(network, targets[0], p.Port)
				}
			}
		}
	}
	isNode := func(m config.Machine) bool { return !m.Master || c.MastersAreNodes() }
	if !isNode(to) {
		return flows
	}
	_, ownEgress := c.APIServer.ExtraArgs[config.EgressFlag]
	fromAPIServer := from.Master && !c.Tunnels() && !ownEgress
	fromMetricsServer := isNode(from) && c.Addons.Metrics.Enabled
	if fromAPIServer || fromMetricsServer {
		add("tcp", targets[0], kubeletPort)
	}
	if isNode(from) && c.Addons.LoadBalancer.On() {
		add("tcp", targets[0], config.SpeakerPort)
		add("udp", targets[0], config.SpeakerPort)
	}
	if c.Failover() == config.FailoverFence {
		add("tcp", targets[0], config.NodeWitnessPort)
	}
	if isNode(from) && usesVXLAN(c) {
		for _, target := range targets {
			add("udp", target, vxlanPort)
		}
	}
	return flows
}

// usesVXLAN reports whether the pod network is the built-in one, and no patch may have changed its backend.
func usesVXLAN(c *config.Cluster) bool {
	return c.Addons.Network.Enabled && !slices.ContainsFunc(c.Addons.Network.Patches, func(p config.Patch) bool {
		return strings.Contains(p.Patch, "net-conf.json")
	})
}

// addressesOf returns a machine's address, and then that of the other family if it has one.
func addressesOf(c *config.Cluster, m config.Machine) (all []netip.Addr) {
	master, _ := c.MasterByName(m.Name)
	worker, _ := c.WorkerByName(m.Name)
	for _, text := range []string{m.Address, master.SecondAddress, worker.SecondAddress} {
		if a, err := netip.ParseAddr(text); err == nil {
			all = append(all, a.Unmap())
		}
	}
	return all
}
