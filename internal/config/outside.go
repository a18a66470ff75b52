package config

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Ports of the add-ons loadBalancer and ingress on the nodes.
const (
	SpeakerPort       = 7472  // MetalLB's gossip, TCP and UDP; its default is that of agent.gossipPort
	SpeakerHealthPort = 17472 // on 127.0.0.1
	HTTPPort          = 80
	HTTPSPort         = 443
)

// ServiceBalancer configures the add-on that gives addresses to Services of the type LoadBalancer.
type ServiceBalancer struct {
	Enabled   *bool    `yaml:"enabled,omitempty"`     // nil: it is on if it has addresses
	Addresses []string `yaml:"addresses,omitdefault"` // each an address, FIRST-LAST or a CIDR
	BGP       BGP      `yaml:"bgp,omitdefault"`       // without peers: ARP and neighbour discovery
	Patches   []Patch  `yaml:"patches,omitdefault"`
}

// BGP names the routers to which every node announces the addresses.
type BGP struct {
	ASN   int       `yaml:"asn,omitdefault"` // the cluster's
	Peers []BGPPeer `yaml:"peers,omitdefault"`
}

// BGPPeer is a router.
type BGPPeer struct {
	Address string `yaml:"address"`
	ASN     int    `yaml:"asn"`
}

// parseASN reads an AS number as routers show it: AS64512, or 64976.140, which is two halves of 16 bits (RFC 5396).
func parseASN(text string) (asn int64, err error) {
	parts := strings.SplitN(strings.TrimPrefix(strings.ToUpper(text), "AS"), ".", 2)
	for _, part := range parts {
		n, err := strconv.ParseUint(part, 10, 32/len(parts))
		if err != nil {
			return 0, errors.New("must be an AS number, such as 64512 or 64976.140")
		}
		asn = asn<<16 | int64(n)
	}
	return asn, nil
}

// Ingress configures the add-on that routes HTTP from outside to Services.
type Ingress struct {
	Addon
	WithoutGatewayAPI bool     `yaml:"withoutGatewayAPI,omitdefault"` // for clusters in which another program owns its CRDs
	CloudBalancer     bool     `yaml:"cloudBalancer,omitdefault"`     // ask a cloud controller for a balancer in front of the nodes
	ProxyProtocolFrom []string `yaml:"proxyProtocolFrom,omitdefault"` // addresses or CIDRs of balancers that may name the client
}

// On reports whether the add-on is enabled.
func (b ServiceBalancer) On() bool {
	if b.Enabled != nil {
		return *b.Enabled
	}
	return len(b.Addresses) > 0
}

// IngressOnNodes reports whether the add-on ingress takes HTTPPort and HTTPSPort on the nodes.
func (a *Addons) IngressOnNodes() bool { return a.Ingress.Enabled && !a.LoadBalancer.On() }

// AddressRange includes First and Last.
type AddressRange struct{ First, Last netip.Addr }

// String returns FIRST-LAST.
func (r AddressRange) String() string { return r.First.String() + "-" + r.Last.String() }

// Contains reports whether a is in the range.
func (r AddressRange) Contains(a netip.Addr) bool { return r.overlaps(AddressRange{a, a}) }

func (r AddressRange) overlaps(o AddressRange) bool {
	return r.First.Compare(o.Last) <= 0 && o.First.Compare(r.Last) <= 0
}

// Ranges returns the valid entries of Addresses.
func (b ServiceBalancer) Ranges() []AddressRange {
	var all []AddressRange
	for _, text := range b.Addresses {
		if r, err := parseRange(text); err == nil {
			all = append(all, r)
		}
	}
	return all
}

// RangeOf returns all addresses of a network.
func RangeOf(p netip.Prefix) AddressRange {
	last := p.Addr().AsSlice()
	for bit := p.Bits(); bit < 8*len(last); bit++ {
		last[bit/8] |= 0x80 >> (bit % 8)
	}
	end, _ := netip.AddrFromSlice(last)
	return AddressRange{p.Masked().Addr(), end}
}

func parseRange(text string) (r AddressRange, err error) {
	if p, err := netip.ParsePrefix(text); err == nil {
		if p != p.Masked() {
			return r, fmt.Errorf("is not the start of its network: write %s for all of that, or %s alone", p.Masked(), p.Addr())
		}
		r = RangeOf(p)
	} else {
		first, last, two := strings.Cut(text, "-")
		if !two {
			last = first
		}
		r.First, _ = netip.ParseAddr(strings.TrimSpace(first))
		r.Last, _ = netip.ParseAddr(strings.TrimSpace(last))
	}
	unusable := func(a netip.Addr) bool { return !a.IsGlobalUnicast() || a.Is4In6() || a.Zone() != "" }
	switch {
	case !r.First.IsValid() || !r.Last.IsValid():
		err = errors.New("must be an address, a range such as 10.0.0.50-10.0.0.60, or a network such as 10.0.1.0/28")
	case r.First.Is4() != r.Last.Is4():
		err = errors.New("mixes IPv4 and IPv6: give each family a range of its own")
	case r.Last.Less(r.First):
		err = fmt.Errorf("ends before it begins: write %s-%s", r.Last, r.First)
	case unusable(r.First) || unusable(r.Last):
		err = errors.New("must be unicast addresses that other machines can reach")
	}
	return r, err
}

// takenRange is a range that Services must not get addresses from.
type takenRange struct {
	AddressRange
	what string
}

// taken returns the addresses to which the file gives another purpose.
func (c *Cluster) taken() (all []takenRange) {
	address := func(path, text string) {
		if a, err := netip.ParseAddr(text); err == nil {
			all = append(all, takenRange{AddressRange{a, a}, path + " " + text})
		}
	}
	for _, m := range c.machines() {
		address(m.at+".address", m.address)
		address(m.at+".secondAddress", m.second)
	}
	for _, a := range c.FrontDoor.VIPs() {
		address("frontDoor.vip", a.String())
	}
	address("frontDoor.host", c.FrontDoor.Host)
	for i, p := range c.Addons.LoadBalancer.BGP.Peers {
		address(fmt.Sprintf("addons.loadBalancer.bgp.peers[%d].address", i), p.Address)
	}
	for _, p := range c.Kubernetes.ServiceRanges() {
		all = append(all, takenRange{RangeOf(p), "kubernetes.serviceCIDR " + p.String()})
	}
	for _, p := range c.Kubernetes.PodRanges() {
		all = append(all, takenRange{RangeOf(p), "kubernetes.clusterCIDR " + p.String()})
	}
	return all
}

func (k *checker) serviceBalancer(c *Cluster) {
	const at = "addons.loadBalancer.addresses"
	b, taken, services := c.Addons.LoadBalancer, c.taken(), c.Kubernetes.ServiceRanges()
	impliedByPeers := b.Enabled == nil && len(b.BGP.Peers) > 0
	if wanted := b.On() || impliedByPeers; wanted && len(b.Addresses) == 0 {
		k.bad(at, "", "missing: free addresses for Services, such as [10.0.0.50-10.0.0.60]")
	}
	for i, text := range b.Addresses {
		path := fmt.Sprintf("%s[%d]", at, i)
		r, err := parseRange(text)
		if err != nil {
			k.bad(path, text, "%w", err)
			continue
		}
		switch other := slices.IndexFunc(taken, func(t takenRange) bool { return r.overlaps(t.AddressRange) }); {
		case other >= 0:
			k.bad(path, text, "collides with %s: choose addresses that nothing else uses", taken[other].what)
		case len(services) == 1 && services[0].Addr().Is4() != r.First.Is4():
			k.bad(path, text, "no Service could get it, because kubernetes.serviceCIDR has no %s range", family(r.First))
		case len(b.BGP.Peers) > 0 && r.First.Is6():
			k.bad(path, text, "MetalLB's own BGP announces only IPv4: remove this range, or bgp")
		}
		taken = append(taken, takenRange{r, path + " " + text})
	}
	k.bgp(b.BGP)
}

func (k *checker) bgp(b BGP) {
	const at = "addons.loadBalancer.bgp."
	if len(b.Peers) == 0 {
		if b.ASN != 0 {
			k.bad(at+"peers", "", "missing: the routers, such as [{address: 10.0.0.1, asn: 64501}]")
		}
		return
	}
	asn := func(path string, n int) {
		if n < 1 || int64(n) >= math.MaxUint32 {
			k.bad(path, n, "must be an AS number; the private ones begin at 64512")
		}
	}
	asn(at+"asn", b.ASN)
	for i, p := range b.Peers {
		path := fmt.Sprintf("%speers[%d]", at, i)
		asn(path+".asn", p.ASN)
		if a, _ := netip.ParseAddr(p.Address); !a.Is4() || !a.IsGlobalUnicast() {
			k.bad(path+".address", p.Address, "must be the router's IPv4 address")
		} else if slices.ContainsFunc(b.Peers[:i], func(o BGPPeer) bool { return o.Address == p.Address }) {
			k.bad(path+".address", p.Address, "is listed twice")
		}
	}
}

func (k *checker) ingress(c *Cluster) {
	in := c.Addons.Ingress
	if in.CloudBalancer && c.Addons.LoadBalancer.On() {
		k.bad("addons.ingress.cloudBalancer", true, "addons.loadBalancer would give the ingress an address, too: remove one of the two")
	}
	for i, text := range in.ProxyProtocolFrom {
		_, _, err := net.ParseCIDR(text) // as Traefik does
		if err != nil && net.ParseIP(text) == nil {
			k.bad(fmt.Sprintf("addons.ingress.proxyProtocolFrom[%d]", i), text, "must be a balancer's address, or its network, such as 10.0.1.0/24")
		}
	}
}

// addonPorts refuses settings that use a port which an add-on takes on the nodes.
func (k *checker) addonPorts(c *Cluster) {
	users := map[int]string{}
	if c.Addons.LoadBalancer.On() {
		users[SpeakerPort], users[SpeakerHealthPort] = AddonLoadBalancer, AddonLoadBalancer
	}
	if c.Addons.IngressOnNodes() {
		users[HTTPPort], users[HTTPSPort] = AddonIngress, AddonIngress
	}
	for _, p := range c.ownPorts(Master{}) {
		// Workers, too, have a balancer at frontDoor.port.
		onNodes := c.MastersAreNodes() || p.Path == "frontDoor.port"
		if addon := users[p.Port]; addon != "" && onNodes {
			way := map[string]string{AddonIngress: ", or give ingress an address with addons.loadBalancer"}[addon]
			k.bad(p.Path, p.Port, "addons.%s takes this port on every node: choose another%s", addon, way)
		}
	}
}
