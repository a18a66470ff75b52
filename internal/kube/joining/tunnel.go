package joining

import (
	"encoding/json"
	"net/netip"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/egress"
)

// KeyTunnel is the key of the egress.Settings in ConfigMap. It is missing if the masters want no tunnels.
const KeyTunnel = "tunnel.json"

// TunnelSettings returns the value of KeyTunnel; empty if there is none.
func TunnelSettings(c *config.Cluster) (string, error) {
	if !c.Tunnels() {
		return "", nil
	}
	s := egress.Settings{Ranges: c.TunnelRanges()}
	for _, m := range c.Masters {
		at, err := netip.ParseAddrPort(c.TunnelAddress(m))
		if err != nil {
			return "", err
		}
		s.Masters = append(s.Masters, at)
	}
	text, err := json.Marshal(s)
	return string(text) + "\n", err
}
