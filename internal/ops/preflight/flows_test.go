package preflight

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
)

func TestFlows(t *testing.T) {
	const m1, m2, w1, w2 = 0, 1, 2, 3
	noNodes := func(c *config.Cluster) { c.MastersAsNodes = config.MastersNone }
	for name, c := range map[string]struct {
		change   func(*config.Cluster)
		from, to int
		want     string
	}{
		"masters":          {nil, m1, m2, "6443/tcp 6444/tcp 9443/tcp 7946/tcp 7946/udp 7947/tcp 7947/udp 2379/tcp 2380/tcp 10250/tcp 8472/udp"},
		"worker to master": {nil, w1, m1, "6443/tcp 6444/tcp 8472/udp"},
		"master to worker": {nil, m1, w1, "10250/tcp 8472/udp"},
		"dual stack":       {nil, w1, w2, "8472/udp 8472/udp"},
		"a tunnel":         {noNodes, w1, m1, "6443/tcp 6444/tcp 8132/tcp"},
		"and no way back":  {noNodes, m1, w1, ""},
		"metrics-server":   {func(c *config.Cluster) { c.Addons.Metrics.Enabled, c.Addons.Network.Enabled = true, false }, w1, w2, "10250/tcp"},
		"a patched backend": {func(c *config.Cluster) {
			c.Addons.Network.Patches = []config.Patch{{Patch: "data: {net-conf.json: x}"}}
		}, w1, w2, ""},
	} {
		cluster := config.DefaultV1()
		cluster.Masters = []config.Master{{Name: "m1", Address: "10.0.0.11"}, {Name: "m2", Address: "10.0.0.12"}}
		cluster.Workers = []config.Worker{{Name: "w1", Address: "10.0.0.21", SecondAddress: "fd00::21"}, {Name: "w2", Address: "10.0.0.22", SecondAddress: "fd00::22"}}
		if cluster.Addons.Metrics.Enabled = false; c.change != nil {
			c.change(cluster)
		}
		to := cluster.Machines()[c.to]
		rules := RulesFor(cluster, to.Master, "nftables")
		var got []string
		for _, f := range Flows(cluster, cluster.Machines()[c.from], to) {
			got = append(got, fmt.Sprintf("%d/%s", f.To.Port(), f.Network))
			admitted := false
			for rule := range strings.Lines(rules) {
				admitted = admitted || strings.Contains(rule, f.Network+" dport") && strings.Contains(rule, fmt.Sprint(f.To.Port())) &&
					(!strings.Contains(rule, "saddr") || strings.Contains(rule, f.From.String()))
			}
			if !admitted {
				t.Errorf("%s: hactl's own rules block %v:%s", name, f, rules)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: %v, want %s", name, got, c.want)
		}
	}
}
