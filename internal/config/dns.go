package config

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
)

// DNS configures CoreDNS.
type DNS struct {
	Addon
	Replicas  int   `yaml:"replicas,omitdefault"` // 0: two
	EveryNode *bool `yaml:"everyNode,omitempty"`  // each node runs a CoreDNS, too; nil: unless nodeFailover is off
	// Forward has the name servers for names outside the cluster, each IP or IP:PORT, or only
	// ForwardNone; empty: those of the node.
	Forward []string `yaml:"forward,omitdefault"`
	Plugins string   `yaml:"plugins,omitdefault"` // lines that are added to the Corefile's server block
	Servers string   `yaml:"servers,omitdefault"` // further server blocks
}

// ForwardNone in DNS.Forward means that names outside the cluster are not resolved.
const ForwardNone = "none"

// The limits of DNS. CoreDNS refuses to start with more name servers.
const (
	maxDNSReplicas = 100
	maxForward     = 15
)

func (k *checker) dns(c *Cluster) {
	d := c.Addons.DNS
	if d.Replicas < 0 || d.Replicas > maxDNSReplicas {
		k.bad("addons.dns.replicas", fmt.Sprint(d.Replicas), "must be from 1 to %d", maxDNSReplicas)
	}
	if len(d.Forward) > maxForward {
		k.bad("addons.dns.forward", "", "has %d name servers, but CoreDNS takes at most %d", len(d.Forward), maxForward)
	}
	own, _ := c.Kubernetes.DNSAddress()
	for i, text := range d.Forward {
		path := fmt.Sprintf("addons.dns.forward[%d]", i)
		address, err := netip.ParseAddr(text)
		if withPort, portErr := netip.ParseAddrPort(text); portErr == nil && withPort.Port() != 0 {
			address, err = withPort.Addr(), nil
		}
		switch {
		case slices.Equal(d.Forward, []string{ForwardNone}):
		case err != nil || address.Zone() != "":
			k.bad(path, text, "must be IP or IP:PORT, or %s as the only entry", ForwardNone)
		case address.IsLoopback() || address.IsUnspecified() || address == own:
			k.bad(path, text, "is CoreDNS itself, seen from its pod: name the server that resolves names for the nodes")
		}
	}
	for _, f := range [][2]string{{"plugins", d.Plugins}, {"servers", d.Servers}} {
		if !balanced(f[1]) {
			k.bad("addons.dns."+f[0], "", "its braces do not match")
		}
	}
}

// balanced reports whether a part of a Corefile closes the blocks that it opens. Only a brace that
// is a word of its own counts, as in CoreDNS.
func balanced(text string) bool {
	depth := 0
	for _, word := range corefileWord.FindAllString(text, -1) {
		switch word {
		case "{":
			depth++
		case "}":
			depth--
			if depth < 0 {
				return false
			}
		}
	}
	return depth == 0
}

// corefileWord matches a quoted string, a comment or a plain word.
var corefileWord = regexp.MustCompile(`"(\\.|[^"\\])*"|#.*|[^\s#]+`)
