package config

import (
	"fmt"
	"net/netip"
)

// Exposure returns one warning for all the machines' public addresses, or none. It is not among the Warnings, which each
// machine repeats. c must be valid.
func (c *Cluster) Exposure() []*FieldError {
	k, open := &checker{}, "NodePorts, and the kubelets, which demand credentials"
	look := func(machine, address, second string) {
		for _, f := range []struct{ name, value string }{{"address", address}, {"secondAddress", second}} {
			if a, _ := netip.ParseAddr(f.value); isPublic(a) {
				k.bad(machine+"."+f.name, f.value, "is public")
			}
		}
	}
	for i, m := range c.Masters {
		look(fmt.Sprintf("masters[%d]", i), m.Address, m.SecondAddress)
		if a, _ := netip.ParseAddr(m.Address); isPublic(a) {
			open = "NodePorts, and the API, etcd and the kubelets, which demand credentials"
		}
	}
	for i, w := range c.Workers {
		look(fmt.Sprintf("workers[%d]", i), w.Address, w.SecondAddress)
	}
	if len(k.faults) == 0 {
		return nil
	}
	first, others, pods := k.faults[0], "", ""
	if more := len(k.faults) - 1; more > 0 {
		others = fmt.Sprintf(", like %d more", more)
	}
	if c.Addons.Network.Enabled {
		pods = "Pods' traffic between the machines is not encrypted. "
	}
	if c.Addons.Network.Enabled && c.Addons.Network.OpenVXLAN {
		pods += "With openVXLAN, anyone can send packets to pods. "
	}
	first.Err = fmt.Errorf("%w%s: without a firewall, anyone reaches %s. %sPrefer a private network; see docs/rented-servers.md", first.Err, others, open, pods)
	return k.faults[:1]
}

// isPublic reports whether the Internet may reach an address. The ranges for documentation count as public.
func isPublic(a netip.Addr) bool {
	carrierNAT := netip.MustParsePrefix("100.64.0.0/10")
	return a.IsGlobalUnicast() && !a.IsPrivate() && !carrierNAT.Contains(a.Unmap())
}
