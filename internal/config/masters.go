package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// MasterNames returns the names of all masters, in the configuration's order.
func (c *Cluster) MasterNames() (names []string) {
	for _, m := range c.Masters {
		names = append(names, m.Name)
	}
	return names
}

// OtherMasters returns all masters but the named one.
func (c *Cluster) OtherMasters(name string) []Master {
	return slices.DeleteFunc(slices.Clone(c.Masters), func(m Master) bool { return m.Name == name })
}

// AddMaster adds a master. Its name is the first part of its host's name or, if that is no DNS label
// or another master has it, the next free one of m1, m2, …
func (c *Cluster) AddMaster(host, address string) {
	name, _, _ := strings.Cut(strings.ToLower(host), ".")
	taken := func(name string) bool { _, is := c.MasterByName(name); return is }
	for n := len(c.Masters) + 1; !dnsLabel.MatchString(name) || taken(name); n++ {
		name = fmt.Sprintf("m%d", n)
	}
	c.Masters = append(c.Masters, Master{Name: name, Address: address})
}

// Unaddressed lists the masters that have no address yet.
func (c *Cluster) Unaddressed() (names []string) {
	for _, m := range c.Masters {
		if _, err := netip.ParseAddr(m.Address); err != nil {
			names = append(names, m.Name)
		}
	}
	return names
}
