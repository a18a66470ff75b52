package preflight

import (
	"fmt"
	"net/netip"
	"regexp"
	"testing"

	"github.com/hactl/hactl/internal/config"
)

func TestThePoolFitsTheMachinesNetwork(t *testing.T) {
	f := Facts{
		Cluster: config.DefaultV1(), Master: config.Master{Name: "m1", Address: "192.168.7.11"},
		Networks: []netip.Prefix{netip.MustParsePrefix("172.16.0.2/24"), netip.MustParsePrefix("192.168.7.11/26"), netip.MustParsePrefix("fd00::11/64")},
		Gateways: lookGateways(files(plant(t, tree{
			"/proc/net/route":      "Iface Destination Gateway Flags\nlan 00000000 0107A8C0 0003\nlan 0007A8C0 00000000 0001\n",
			"/proc/net/ipv6_route": "0 00 0 00 fd000000000000000000000000000001 00000400\n",
		}))),
	}
	f.Cluster.Masters = []config.Master{f.Master}
	for pool, want := range map[string]string{
		"192.168.7.50-192.168.7.60": `^\[\]$`,
		"172.16.0.240/28":           `^\[\]$`,
		"fd00::100/120":             `^\[\]$`,
		"10.0.0.50-10.0.0.60":       "warning.* not within .* 192.168.7.0/26",
		"172.16.0.250-172.16.1.5":   "warning.* not within",
		"192.168.7.1-192.168.7.9":   "error.* gateway 192.168.7.1;",
		"fd00::/126":                "error.* gateway fd00::1;",
		"192.168.7.48/28":           "warning.* 192.168.7.63, the network or broadcast",
	} {
		var byARP, byBGP verdict
		f.Cluster.Addons.LoadBalancer = config.ServiceBalancer{Addresses: []string{pool}}
		judgeConfig(&f, &byARP)
		f.Cluster.Addons.LoadBalancer.BGP.Peers = []config.BGPPeer{{}}
		judgePool(&f, &byBGP)
		if got := fmt.Sprint(byARP.Findings); !regexp.MustCompile(want).MatchString(got) || len(byARP.Findings) > 1 || len(byBGP.Findings) > 0 {
			t.Errorf("%s: %s, want %s; with BGP: %v", pool, got, want, byBGP.Findings)
		}
	}
}
