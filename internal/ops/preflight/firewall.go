package preflight

import (
	"context"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

const vxlanPort = 8472

// FirewallRules returns the commands that open the ports of masters and nodes, for firewalld, nftables
// and ufw. The API is open to everybody, and the other ports to the machines that use them. Only if the
// configuration names no node are the masters' ports for nodes open to everybody, too.
func FirewallRules(c *config.Cluster) string {
	masters, nodes := sources(c)
	forMasters, forNodes := masterRules(c, masters, nodes), nodeRules(c, masters, nodes)
	return forMasters.String() + forNodes.String()
}

// firewalls have the rules' syntax, by the names that ActiveFirewall returns.
var firewalls = map[string]func(rules) string{"firewalld": rules.firewalld, "nftables": rules.nftables, "ufw": rules.ufw}

// ActiveFirewall returns firewalld, ufw or nftables if that manages this machine's firewall, and otherwise nothing.
func ActiveFirewall(ctx context.Context) string {
	for _, name := range []string{"firewalld", "ufw", "nftables"} {
		on := name != "ufw" || strings.Contains(files("").text("/etc/ufw/ufw.conf"), "ENABLED=yes") // its unit is always active
		if on && exec.CommandContext(ctx, "systemctl", "--quiet", "is-active", name).Run() == nil {
			return name
		}
	}
	return ""
}

// RulesFor returns the part of FirewallRules for a master or a worker with that firewall; empty: it is unknown.
func RulesFor(c *config.Cluster, master bool, firewall string) (text string) {
	syntax, known := firewalls[firewall]
	if !known {
		return ""
	}
	masters, nodes := sources(c)
	if master {
		text = syntax(masterRules(c, masters, nodes))
	}
	if !master || c.MastersAreNodes() {
		text += syntax(nodeRules(c, masters, nodes))
	}
	return text
}

func sources(c *config.Cluster) (masters, nodes source) {
	masters, nodes = source{name: "master"}, source{name: "node"}
	for _, m := range c.Masters {
		masters.addresses = append(masters.addresses, m.Address)
		if c.MastersAreNodes() {
			nodes.addresses = append(nodes.addresses, strings.Split(m.NodeIP(), ",")...)
		}
	}
	for _, w := range c.Workers {
		nodes.addresses = append(nodes.addresses, strings.Split(w.NodeIP(), ",")...)
	}
	return masters, nodes
}

func masterRules(c *config.Cluster, masters, nodes source) rules {
	var api []int
	for _, m := range c.Masters {
		for _, p := range c.Ports(m) {
			if p.Address != m.Address {
				continue // only used on the machine itself
			}
			if p.Port == c.FrontDoor.Port || p.Port == c.APIServer.Port {
				api = append(api, p.Port)
			} else {
				masters.tcp = append(masters.tcp, p.Port)
			}
			if slices.Contains(networks(p), "udp") {
				masters.udp = append(masters.udp, p.Port)
			}
		}
	}
	if c.Tunnels() {
		nodes.tcp = append(nodes.tcp, c.APIServer.Egress.Port)
	}
	if c.Failover() == config.FailoverFence {
		nodes.tcp = append(nodes.tcp, config.MasterWitnessPort)
	}
	if c.Addons.Monitoring.Enabled { // Prometheus may run on any node
		nodes.tcp = append(nodes.tcp, c.Agent.Port)
	}
	head := fmt.Sprintf("# Ports %s are for all users of the API, including workers; the others only for masters.\n", join(api, ", "))
	switch {
	case len(nodes.tcp) == 0:
	case len(nodes.addresses) == 0:
		head += fmt.Sprintf("# Nodes need %s, too. cluster.yaml names no workers, so these rules let everybody in there.\n", join(nodes.tcp, ", "))
		api = append(api, nodes.tcp...)
	default:
		head += fmt.Sprintf("# Nodes need %s, too. These rules admit only the nodes that cluster.yaml names.\n", join(nodes.tcp, ", "))
	}
	head += "# Run the part for your firewall on every master, and again when a master is added.\n"
	r := rules{head: head, all: api, sources: []source{masters, nodes}}
	if vips := c.FrontDoor.VIPs(); len(vips) > 0 && len(c.FrontDoor.VIPHooks.Take) == 0 {
		r.pinged = vips[0]
	}
	return r
}

// nodeRules returns what every node needs, also a master that is one.
func nodeRules(c *config.Cluster, masters, nodes source) rules {
	if len(nodes.addresses) == 0 {
		if c.Addons.Network.Enabled {
			return rules{head: "\n# For the rules that nodes need, name them under workers in cluster.yaml.\n"}
		}
		return rules{}
	}
	nodes.tcp, nodes.udp = []int{kubeletPort}, []int{vxlanPort}
	if c.Failover() == config.FailoverFence {
		nodes.tcp = append(nodes.tcp, config.NodeWitnessPort)
	}
	if !c.MastersAreNodes() {
		masters.tcp = nodes.tcp
	}
	pods := strings.FieldsFunc(c.Kubernetes.ClusterCIDR, func(r rune) bool { return r == ',' })
	head := "\n# Run this on every node, and again when one is added; it admits only the machines that cluster.yaml names.\n" +
		"# It opens the kubelet and VXLAN, and passes the pods' traffic. NodePorts are open to everybody: they are\n" +
		"# translated to pods' addresses before the firewall sees them.\n"
	if c.Addons.LoadBalancer.On() {
		nodes.tcp, nodes.udp = append(slices.Clip(nodes.tcp), config.SpeakerPort), append(nodes.udp, config.SpeakerPort)
		head += fmt.Sprintf("# MetalLB's speakers need %d. The Services' addresses are open to everybody, like NodePorts.\n", config.SpeakerPort)
	}
	if c.Addons.IngressOnNodes() {
		head += "# The ingress' ports 80 and 443 are open to everybody, like NodePorts.\n"
	}
	return rules{head: head, sources: []source{masters, nodes}, pods: pods}
}

func join(ports []int, by string) string {
	var words []string
	for _, p := range slices.Compact(slices.Sorted(slices.Values(ports))) {
		words = append(words, strconv.Itoa(p))
	}
	return strings.Join(words, by)
}

// rules is what one kind of machine accepts.
type rules struct {
	head    string // comments for all firewalls
	all     []int  // TCP, from everybody
	sources []source
	pods    []string   // ranges whose traffic is accepted and forwarded
	pinged  netip.Addr // the virtual IP that masters ping; firewalld and ufw allow pings by default
}

func (r rules) String() string {
	if len(r.sources) == 0 {
		return r.head
	}
	return r.head + r.firewalld() + r.nftables() + r.ufw()
}

// source is a group of machines, with the ports that it may reach.
type source struct {
	name      string // of one of them
	addresses []string
	tcp, udp  []int
}

type opening struct {
	protocol string
	ports    []int
}

func (s source) openings() []opening {
	return slices.DeleteFunc([]opening{{"tcp", s.tcp}, {"udp", s.udp}}, func(o opening) bool { return len(o.ports) == 0 })
}

// loop writes a shell loop over addresses, with the lines that body returns for each opening.
func (s source) loop(b *strings.Builder, addresses []string, body func(opening) string) {
	if len(addresses) == 0 || len(s.openings()) == 0 {
		return
	}
	fmt.Fprintf(b, "for %s in %s; do\n", s.name, strings.Join(addresses, " "))
	for _, o := range s.openings() {
		b.WriteString(body(o))
	}
	b.WriteString("done\n")
}

// family is an address family, by the firewalls' names for it.
type family struct{ nft, firewalld string }

var families = []family{{"ip", "ipv4"}, {"ip6", "ipv6"}}

// among returns the addresses or ranges that are of the family.
func (f family) among(all []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(text string) bool {
		text, _, _ = strings.Cut(text, "/")
		a, _ := netip.ParseAddr(text) // the configuration is valid
		return a.Unmap().Is6() != (f.nft == "ip6")
	})
}

func (r rules) firewalld() string {
	var b strings.Builder
	b.WriteString("\n# firewalld\n")
	for _, s := range r.sources {
		for _, f := range families {
			s.loop(&b, f.among(s.addresses), func(o opening) string {
				return fmt.Sprintf("  for port in %s; do\n    firewall-cmd --permanent --add-rich-rule=\"rule family=%s "+
					"source address=$%s port port=$port protocol=%s accept\"\n  done\n",
					join(o.ports, " "), f.firewalld, s.name, o.protocol)
			})
		}
	}
	if len(r.all) > 0 {
		fmt.Fprintf(&b, "firewall-cmd --permanent --add-port=%s/tcp\n", join(r.all, "/tcp --add-port="))
	}
	for _, pods := range r.pods {
		fmt.Fprintf(&b, "firewall-cmd --permanent --zone=trusted --add-source=%s\n", pods)
	}
	b.WriteString("firewall-cmd --reload\n")
	return b.String()
}

func (r rules) nftables() string {
	var b, pods strings.Builder
	b.WriteString("\n# nftables: lines for the input chain in /etc/nftables.conf, before rules that drop or reject;\n# then: systemctl reload nftables\n")
	for _, f := range families {
		for _, s := range r.sources {
			for _, o := range s.openings() {
				if from := f.among(s.addresses); len(from) > 0 {
					fmt.Fprintf(&b, "#   %s saddr { %s } %s dport { %s } accept\n", f.nft, strings.Join(from, ", "), o.protocol, join(o.ports, ", "))
				}
			}
		}
		for _, from := range f.among(r.pods) {
			fmt.Fprintf(&pods, "#   %s saddr %s accept\n", f.nft, from)
		}
	}
	if len(r.all) > 0 {
		fmt.Fprintf(&b, "#   tcp dport { %s } accept\n", join(r.all, ", "))
	}
	if r.pinged.Is4() {
		fmt.Fprintf(&b, "#   ip daddr %s icmp type echo-request accept\n#   ip saddr %[1]s icmp type echo-reply accept\n", r.pinged)
	} else if r.pinged.Is6() {
		fmt.Fprintf(&b, "#   ip6 daddr %s icmpv6 type echo-request accept\n#   ip6 saddr %[1]s icmpv6 type echo-reply accept\n", r.pinged)
	}
	if len(r.pods) > 0 {
		b.WriteString("# and for both the input and the forward chain:\n#   ct state established,related accept\n#   ct status dnat accept\n" + pods.String() +
			"# The file's \"flush ruleset\" would delete the rules of kube-proxy and the pod network: flush only your own table.\n")
	}
	return b.String()
}

func (r rules) ufw() string {
	var b strings.Builder
	b.WriteString("\n# ufw\n")
	for _, s := range r.sources {
		s.loop(&b, s.addresses, func(o opening) string {
			return fmt.Sprintf("  ufw allow proto %s from $%s to any port %s\n", o.protocol, s.name, join(o.ports, ","))
		})
	}
	if len(r.all) > 0 {
		fmt.Fprintf(&b, "ufw allow %s/tcp\n", join(r.all, ","))
	}
	for _, pods := range r.pods {
		fmt.Fprintf(&b, "ufw allow from %[1]s; ufw route allow from %[1]s; ufw route allow to %[1]s\n", pods)
	}
	return b.String()
}
