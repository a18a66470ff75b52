package preflight

import (
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/finding"
	"github.com/hactl/hactl/test/must"
)

// A master without the package hactl-node learns all that it lacks before anything is changed.
func TestAMasterThatWillBeANode(t *testing.T) {
	w := worker{cfg: WorkerConfig{Master: config.DefaultV1(), Prepares: true}, missing: []string{"bridge"}}
	node := &Report{}
	node.judge(&Facts{Systemd: Systemd{Booted: true, Version: 252}, Swap: 1 << 30}, w.checks(), []string{CheckPlugins})
	r := &Report{Ready: true, Passed: []string{CheckConfig}, Findings: finding.List{{Check: CheckSwap, Level: Warning}, {Check: CheckCPU, Level: Warning}}}
	r.Merge(node)
	var found []string
	for _, f := range r.Findings {
		found = append(found, f.Level+" "+f.Check)
	}
	if got := strings.Join(found, ", "); got != "error Kubelet, error Swap, error Runtime, warning CPU, warning CNIPlugins" || r.Ready {
		t.Errorf("%s; ready: %v", got, r.Ready)
	}
	if !strings.Contains(r.Findings[0].Fix, "mastersAsNodes: none") || !slices.Contains(r.Passed, CheckForwarding) {
		t.Errorf("%+v, passed %v", r.Findings[0], r.Passed)
	}
}

func TestAWorkerPostponesOnlyTheChecksForAddons(t *testing.T) {
	w := worker{cfg: WorkerConfig{AsksLater: true, Fence: true}}
	now, later := names(&Facts{}, w.checks()), names(&Facts{}, checksFor(withAddons, w))
	w.cfg.AsksLater = false
	if !slices.Contains(now, CheckKubelet) || !slices.Contains(later, CheckFencing) || !slices.Equal(append(now, later...), names(&Facts{}, w.checks())) {
		t.Errorf("now %v, later %v", now, later)
	}
}

func TestFirewallRulesForNodes(t *testing.T) {
	c := config.DefaultV1()
	c.Masters = []config.Master{{Name: "m1", Address: "10.0.0.11", SecondAddress: "fd00::11"}}
	c.Workers = []config.Worker{{Name: "w1", Address: "10.0.0.21", SecondAddress: "fd00::21"}}
	c.Kubernetes.ClusterCIDR, c.MastersAsNodes, c.Addons.Monitoring.Enabled = "10.244.0.0/16,fd00:244::/56", config.MastersNone, true
	must.Golden(t, "firewall-nodes.txt", FirewallRules(c), *update)
	c.MastersAsNodes = config.MastersSchedulable
	if got := FirewallRules(c); !strings.Contains(got, "ip6 saddr { fd00::11, fd00::21 } udp dport { 8472 }") || strings.Contains(got, "8132") {
		t.Error(got)
	}
}

func TestFirewallRulesAdmitPingsToTheVirtualIP(t *testing.T) {
	c := config.DefaultV1()
	c.Masters = []config.Master{{Name: "m1", Address: "10.0.0.11"}}
	for vip, want := range map[string]string{
		"10.0.0.10,fd00::10": "ip daddr 10.0.0.10 icmp type echo-request accept", "fd00::10": "ip6 saddr fd00::10 icmpv6 type echo-reply accept",
	} {
		c.FrontDoor.VIP = vip
		if got := RulesFor(c, true, "nftables"); !strings.Contains(got, want) {
			t.Errorf("%s:\n%s", vip, got)
		}
	}
}

func TestKubeProxyNeedsItsKernel(t *testing.T) {
	for release, old := range map[string]bool{"4.19.0": true, "5.10.0-32-amd64": true, "5.13.0": false, "6.1.0-9": false, "": false} {
		for _, nftables := range []bool{true, false} {
			r := &Report{}
			r.judge(&Facts{Kernel: Kernel{Release: release}}, worker{cfg: WorkerConfig{NFTables: nftables}}.checks(), nil)
			refused := slices.ContainsFunc(r.Findings, func(f finding.Finding) bool { return f.Check == CheckKubeProxy && f.Level == Error })
			if refused != (old && nftables) {
				t.Errorf("Linux %s, nftables %v: refused: %v", release, nftables, refused)
			}
		}
	}
}

func TestFirewallRulesWithoutNamedNodes(t *testing.T) {
	c := config.DefaultV1()
	c.Masters, c.MastersAsNodes = []config.Master{{Name: "m1", Address: "10.0.0.11"}}, config.MastersNone
	for monitoring, open := range map[bool]string{false: "6443,6444,8132", true: "6443,6444,8132,9443"} {
		c.Addons.Monitoring.Enabled = monitoring
		if got := FirewallRules(c); !strings.Contains(got, "ufw allow "+open+"/tcp") || strings.Contains(got, "8472") {
			t.Errorf("monitoring %v:\n%s", monitoring, got)
		}
	}
}

func TestFirewallRulesLetSpeakersGossip(t *testing.T) {
	c := config.DefaultV1()
	c.Masters, c.Workers = []config.Master{{Name: "m1", Address: "10.0.0.11"}}, []config.Worker{{Name: "w1", Address: "10.0.0.21"}}
	c.MastersAsNodes, c.Addons.LoadBalancer.Addresses = config.MastersNone, []string{"10.0.0.50"}
	got := RulesFor(c, false, "nftables")
	must.Contain(t, got, "{ 10.0.0.21 } tcp dport { 7472, 10250 }", "{ 10.0.0.21 } udp dport { 7472, 8472 }", "{ 10.0.0.11 } tcp dport { 10250 }")
}
