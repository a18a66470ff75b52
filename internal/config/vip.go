package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	// VIPUnit is the unit that moves frontDoor.vip.
	VIPUnit = "hactl-vip"
	// VIPSingleton is the name of its lease, as in `hactl singleton move vip`.
	VIPSingleton = "vip"
)

// The default and the greatest value of VIPHooks.Timeout.
const (
	defaultHookTimeout = 10 * time.Second
	maxHookTimeout     = 2 * time.Minute
)

// VIPHooks are commands that tell a cloud or a router where the virtual IP is. They replace ARP and
// neighbour discovery.
type VIPHooks struct {
	Take    []string      `yaml:"take,omitempty"`
	Release []string      `yaml:"release,omitempty"`
	Timeout time.Duration `yaml:"timeout,omitempty"` // for one run; see Limit
	Repeat  bool          `yaml:"repeat,omitempty"`  // the holder runs Take again and again
}

// Limit is how long a hook may run: Timeout, or by default 10s.
func (h VIPHooks) Limit() time.Duration { return cmp.Or(h.Timeout, defaultHookTimeout) }

// VIPs returns the valid addresses in VIP.
func (f FrontDoor) VIPs() []netip.Addr {
	var all []netip.Addr
	for text := range strings.SplitSeq(f.VIP, ",") {
		if a, err := netip.ParseAddr(strings.TrimSpace(text)); err == nil {
			all = append(all, a)
		}
	}
	return all
}

// Endpoint returns the host that clients use: Host, or else the first virtual IP. It is empty if
// they use a master's own balancer.
func (f FrontDoor) Endpoint() string {
	if vips := f.VIPs(); f.Host == "" && len(vips) > 0 {
		return vips[0].String()
	}
	return f.Host
}

// Names returns the names and addresses that the API servers' certificates need for clients.
func (f FrontDoor) Names() []string {
	var names []string
	if f.Host != "" {
		names = append(names, f.Host)
	}
	names = append(names, f.SANs...)
	for _, a := range f.VIPs() {
		if !slices.Contains(names, a.String()) {
			names = append(names, a.String())
		}
	}
	return names
}

// VirtualAddresses are host:port of the addresses that move among the masters, whoever moves them.
// All balancers listen there in addition to BalancerAddress.
func (c *Cluster) VirtualAddresses() []string {
	if c.FrontDoor.Virtual {
		return []string{hostPort(c.FrontDoor.Host, c.FrontDoor.Port)}
	}
	var all []string
	for _, a := range c.FrontDoor.VIPs() {
		all = append(all, hostPort(a.String(), c.FrontDoor.Port))
	}
	return all
}

func (k *checker) vip(c *Cluster) {
	const field = "frontDoor.vip"
	f, vips := c.FrontDoor, c.FrontDoor.VIPs()
	k.vipHooks(f.VIPHooks)
	if name := f.VIPInterface; len(name) > 15 || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r == '/' || r == ':' }) {
		k.bad(field+"Interface", name, "must be the name of a network interface, such as eth0")
	}
	switch {
	case f.VIP == "":
		if f.VIPInterface != "" || len(f.VIPHooks.Take) > 0 {
			k.bad(field, "", "missing: vipInterface and vipHooks need the address")
		}
		return
	case len(vips) != strings.Count(f.VIP, ",")+1:
		k.bad(field, f.VIP, "must be an IP address without prefix length and port; a DNS name for it goes into frontDoor.host")
	case len(vips) > 2, len(vips) == 2 && vips[0].Is4() == vips[1].Is4():
		k.bad(field, f.VIP, "at most one IPv4 and one IPv6 address")
	case f.Virtual:
		k.bad(field, f.VIP, "hactl moves this address, and frontDoor.virtual says that something else moves one: remove either")
	}
	for _, a := range vips {
		has := func(m machine) bool { b, _ := netip.ParseAddr(m.address); return a == b }
		switch {
		case !a.IsGlobalUnicast() || a.Is4In6() || a.Zone() != "":
			k.bad(field, a, "must be a free unicast address that other machines can reach")
		case slices.ContainsFunc(c.machines(), has):
			k.bad(field, a, "is a machine's own address: choose a free one")
		}
		k.apart(c.Kubernetes, field, a.String())
	}
	if i := c.singletonIndex(VIPSingleton); i >= 0 {
		k.bad(fmt.Sprintf("singletons[%d].name", i), VIPSingleton, "is the name of frontDoor.vip's lease: choose another")
	}
}

func (k *checker) vipHooks(h VIPHooks) {
	const at = "frontDoor.vipHooks."
	absolute := func(name string, command []string) {
		if len(command) > 0 && !filepath.IsAbs(command[0]) {
			k.bad(at+name+"[0]", command[0], "must be the absolute path of a program")
		}
	}
	absolute("take", h.Take)
	absolute("release", h.Release)
	if needsTake := len(h.Release) > 0 || h.Timeout != 0 || h.Repeat; needsTake && len(h.Take) == 0 {
		k.bad(at+"take", "", "missing: the command that brings the address to a master")
	}
	if inRange := time.Second <= h.Timeout && h.Timeout <= maxHookTimeout; h.Timeout != 0 && !inRange {
		k.bad(at+"timeout", formatDuration(h.Timeout), "must be from 1s to %s", formatDuration(maxHookTimeout))
	}
}
