package config

import (
	"fmt"
	"net/netip"
	"slices"
)

// Egress is how the API servers reach Services and pods, as webhooks and aggregated APIs need.
type Egress struct {
	Mode string `yaml:"mode"` // default EgressAuto
	Port int    `yaml:"port"` // where masters accept nodes' tunnels; default 8132
	// ExtraRanges are reached through nodes, in addition to the Service and pod ranges.
	ExtraRanges []string `yaml:"extraRanges,omitempty"`
}

// The values of Egress.Mode.
const (
	EgressAuto   = "auto"   // EgressTunnel with V1 if the masters are not nodes, else EgressDirect
	EgressTunnel = "tunnel" // through nodes
	EgressDirect = "direct" // over the master's own routes
)

// EgressUnit is the unit of a master's end of the tunnels.
const EgressUnit = "hactl-egress"

// EgressFlag is the API server's flag for its own way to Services. In extraArgs it replaces hactl's.
const EgressFlag = "egress-selector-config-file"

// Tunnels reports whether the API servers reach Services and pods through nodes.
func (c *Cluster) Tunnels() bool {
	mode := c.APIServer.Egress.Mode
	_, theirs := c.APIServer.ExtraArgs[EgressFlag]
	byDefault := mode == EgressAuto && c.APIVersion == V1 && !c.MastersAreNodes() && !theirs
	return mode == EgressTunnel || byDefault
}

// TunnelAddress is host:port where m accepts nodes' tunnels.
func (c *Cluster) TunnelAddress(m Master) string { return hostPort(m.Address, c.APIServer.Egress.Port) }

// EgressMetricsAddress is host:port of the metrics of m's egress proxy.
func (m Master) EgressMetricsAddress() string { return hostPort(m.MetricsAddress(), EgressMetricsPort) }

// TunnelRanges are the addresses that tunnels lead to. c must be valid.
func (c *Cluster) TunnelRanges() []netip.Prefix {
	all := slices.Concat(c.Kubernetes.ServiceRanges(), c.Kubernetes.PodRanges())
	for _, text := range c.APIServer.Egress.ExtraRanges {
		all = append(all, ranges(text)...)
	}
	return all
}

// machinesOwn are addresses that mean something else on every node: its loopback and its link, where
// clouds have their metadata.
var machinesOwn = ranges("0.0.0.0/8,127.0.0.0/8,169.254.0.0/16,::/127,fe80::/10")

func (k *checker) egress(a APIServer) {
	const at = "apiServer.egress."
	switch _, theirs := a.ExtraArgs[EgressFlag]; {
	case !slices.Contains([]string{EgressAuto, EgressTunnel, EgressDirect}, a.Egress.Mode):
		k.bad(at+"mode", a.Egress.Mode, "must be %s, %s or %s", EgressAuto, EgressTunnel, EgressDirect)
	case a.Egress.Mode == EgressTunnel && theirs:
		k.bad(at+"mode", a.Egress.Mode, "either this or apiServer.extraArgs.%s", EgressFlag)
	}
	for i, text := range a.Egress.ExtraRanges {
		field := fmt.Sprintf("%sextraRanges[%d]", at, i)
		if p, err := netip.ParsePrefix(text); err != nil {
			k.bad(field, text, "must be a range of addresses, as in 10.97.0.0/16")
		} else if slices.ContainsFunc(machinesOwn, p.Overlaps) {
			k.bad(field, text, "must not include loopback or link-local addresses")
		}
	}
}
