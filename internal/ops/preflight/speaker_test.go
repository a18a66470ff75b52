package preflight

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
)

func TestFirewallRulesLetSpeakersGossip(t *testing.T) {
	c := config.DefaultV1()
	c.Masters, c.Workers = []config.Master{{Name: "m1", Address: "10.0.0.11"}}, []config.Worker{{Name: "w1", Address: "10.0.0.21"}}
	c.MastersAsNodes, c.Addons.LoadBalancer.Addresses = config.MastersNone, []string{"10.0.0.50"}
	got := RulesFor(c, false, "nftables")
	for _, want := range []string{"{ 10.0.0.21 } tcp dport { 7472, 10250 }", "{ 10.0.0.21 } udp dport { 7472, 8472 }", "{ 10.0.0.11 } tcp dport { 10250 }"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
}
