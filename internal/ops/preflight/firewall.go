package preflight

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

// FirewallRules returns the commands that open a master's ports, the same on each master, for
// firewalld, nftables and ufw. The API is open to everybody, the other ports only to masters.
func FirewallRules(c *config.Cluster) string {
	var all, tcp, udp []int
	addresses := map[string][]string{} // by family, with nftables' names
	for _, m := range c.Masters {
		family := "ip"
		if a, err := netip.ParseAddr(m.Address); err == nil && a.Unmap().Is6() {
			family = "ip6"
		}
		addresses[family] = append(addresses[family], m.Address)
		for _, p := range c.Ports(m) {
			if p.Address != m.Address {
				continue // only used on the machine itself
			}
			switch {
			case p.Port == c.FrontDoor.Port, p.Port == c.APIServer.Port, c.Tunnels() && p.Port == c.APIServer.Egress.Port:
				all = append(all, p.Port)
			case c.Addons.Monitoring.Enabled && p.Port == c.Agent.Port: // Prometheus may run on any node
				all = append(all, p.Port)
			default:
				tcp = append(tcp, p.Port)
			}
			if slices.Contains(networks(p), "udp") {
				udp = append(udp, p.Port)
			}
		}
	}
	r := rules{tidy(all), tidy(tcp), tidy(udp), addresses}
	return fmt.Sprintf("# Ports %s are for all users of the API, including workers; the others only for masters.\n", join(r.all, ", ")) +
		"# Run the part for your firewall on every master, and again when a master is added.\n" +
		r.firewalld() + r.nftables() + r.ufw() + nodeRules(c)
}

// nodeRules returns what a master that is a node needs in addition.
func nodeRules(c *config.Cluster) string {
	if !c.MastersAreNodes() {
		return ""
	}
	var nodes []string
	for _, m := range c.Masters {
		nodes = append(nodes, strings.Split(m.NodeIP(), ",")...)
	}
	for _, w := range c.Workers {
		nodes = append(nodes, strings.Split(w.NodeIP(), ",")...)
	}
	return fmt.Sprintf(`
# The masters are nodes. Every node, also one that cluster.yaml does not name, must accept the other nodes on
# %[1]d/tcp (kubelet) and 8472/udp (the built-in pod network), and accept and forward its pods' traffic.
nodes="%[2]s" pods="%[3]s"
# firewalld
for source in $pods; do firewall-cmd --permanent --zone=trusted --add-source=$source; done
for node in $nodes; do
  case $node in *:*) family=ipv6 ;; *) family=ipv4 ;; esac
  for port in "%[1]d protocol=tcp" "8472 protocol=udp"; do
    firewall-cmd --permanent --add-rich-rule="rule family=$family source address=$node port port=$port accept"
  done
done
firewall-cmd --reload
# ufw
for source in $pods; do ufw allow from $source; ufw route allow from $source; ufw route allow to $source; done
for node in $nodes; do ufw allow proto tcp from $node to any port %[1]d; ufw allow proto udp from $node to any port 8472; done
`, kubeletPort, strings.Join(nodes, " "), strings.ReplaceAll(c.Kubernetes.ClusterCIDR, ",", " "))
}

func tidy(ports []int) []int { return slices.Compact(slices.Sorted(slices.Values(ports))) }

func join(ports []int, by string) string {
	words := make([]string, len(ports))
	for i, p := range ports {
		words[i] = strconv.Itoa(p)
	}
	return strings.Join(words, by)
}

type rules struct {
	all      []int // TCP, for everybody
	tcp, udp []int // for masters
	masters  map[string][]string
}

var families = []struct{ nft, firewalld string }{{"ip", "ipv4"}, {"ip6", "ipv6"}}

func (r rules) firewalld() string {
	var b strings.Builder
	b.WriteString("\n# firewalld\n")
	for _, f := range families {
		if len(r.masters[f.nft]) == 0 {
			continue
		}
		fmt.Fprintf(&b, "for master in %s; do\n", strings.Join(r.masters[f.nft], " "))
		for _, p := range []struct {
			name  string
			ports []int
		}{{"tcp", r.tcp}, {"udp", r.udp}} {
			fmt.Fprintf(&b, "  for port in %s; do\n", join(p.ports, " "))
			fmt.Fprintf(&b, "    firewall-cmd --permanent --add-rich-rule=\"rule family=%s source address=$master port port=$port protocol=%s accept\"\n  done\n", f.firewalld, p.name)
		}
		b.WriteString("done\n")
	}
	b.WriteString("firewall-cmd --permanent")
	for _, p := range r.all {
		fmt.Fprintf(&b, " --add-port=%d/tcp", p)
	}
	b.WriteString("\nfirewall-cmd --reload\n")
	return b.String()
}

func (r rules) nftables() string {
	var b strings.Builder
	b.WriteString("\n# nftables: lines for the input chain in /etc/nftables.conf, before rules that drop or reject;\n# then: systemctl reload nftables\n")
	for _, f := range families {
		if len(r.masters[f.nft]) == 0 {
			continue
		}
		from := fmt.Sprintf("#   %s saddr { %s }", f.nft, strings.Join(r.masters[f.nft], ", "))
		fmt.Fprintf(&b, "%s tcp dport { %s } accept\n", from, join(r.tcp, ", "))
		fmt.Fprintf(&b, "%s udp dport { %s } accept\n", from, join(r.udp, ", "))
	}
	fmt.Fprintf(&b, "#   tcp dport { %s } accept\n", join(r.all, ", "))
	return b.String()
}

func (r rules) ufw() string {
	var b strings.Builder
	b.WriteString("\n# ufw\n")
	fmt.Fprintf(&b, "for master in %s; do\n", strings.Join(slices.Concat(r.masters["ip"], r.masters["ip6"]), " "))
	fmt.Fprintf(&b, "  ufw allow proto tcp from $master to any port %s\n", join(r.tcp, ","))
	fmt.Fprintf(&b, "  ufw allow proto udp from $master to any port %s\ndone\n", join(r.udp, ","))
	fmt.Fprintf(&b, "ufw allow %s/tcp\n", join(r.all, ","))
	return b.String()
}
