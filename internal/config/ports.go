package config

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
)

// Ports that are the same in every cluster. The ports of the control-plane endpoint, the API servers and the
// agents are in the configuration.
const (
	EtcdClientPort        = 2379 // TLS
	EtcdPeerPort          = 2380 // TLS
	EtcdMetricsPort       = 2381 // plain, on MetricsAddress only
	EtcdLocalPort         = 2382 // TLS, on MetricsAddress only, for the master's own API server; see Cluster.EtcdLocalAddress
	BalancerMetricsPort   = 9445 // plain, on MetricsAddress only
	AgentMetricsPort      = 9446 // plain, on MetricsAddress only
	EgressMetricsPort     = 9448 // plain, on MetricsAddress only
	PodmasterMetricsPort  = 9450 // plain, on MetricsAddress only; plus the singleton's index
	ControllerManagerPort = 10257
	SchedulerPort         = 10259
)

// MetricsAddress returns where a master with the given address listens for connections that must
// not leave the machine: the address itself if it is a loopback address (several masters on one
// machine), else 127.0.0.1.
func MetricsAddress(address string) string {
	if a, err := netip.ParseAddr(address); err == nil && a.IsLoopback() {
		return address
	}
	return "127.0.0.1"
}

// hostPort joins an address and a port; IPv6 gets its brackets.
func hostPort(address string, port int) string { return net.JoinHostPort(address, strconv.Itoa(port)) }

// MetricsAddress returns m's MetricsAddress.
func (m Master) MetricsAddress() string { return MetricsAddress(m.Address) }

// EtcdClientURL is the URL of m's etcd member for clients.
func (m Master) EtcdClientURL() string { return "https://" + hostPort(m.Address, EtcdClientPort) }

// EtcdPeerURL is the URL of m's etcd member for the other members.
func (m Master) EtcdPeerURL() string { return "https://" + hostPort(m.Address, EtcdPeerPort) }

// EtcdLocalAddress is host:port where m's API server uses etcd.
func (c *Cluster) EtcdLocalAddress(m Master) string {
	return hostPort(m.etcdLocalHost(), c.etcdLocalPort(m))
}

// etcdLocalHost is an IPv4 address, which every machine has, because package backstop needs one.
func (m Master) etcdLocalHost() string {
	if a, err := netip.ParseAddr(m.Address); err == nil && a.Is4() && a.IsLoopback() {
		return m.Address
	}
	return "127.0.0.1"
}

// etcdLocalPort is a port that nothing else in the configuration uses. The agent listens there at
// all addresses of the machine (package backstop), so masters that share a machine, on loopback
// addresses, each have their own.
func (c *Cluster) etcdLocalPort(m Master) int {
	port := EtcdLocalPort
	if a, err := netip.ParseAddr(m.Address); err == nil && a.Is4() && a.IsLoopback() {
		b := a.As4()
		port = etcdSharedPorts + (int(b[2])<<8+int(b[3]))%etcdSharedCount
	}
	for slices.ContainsFunc(c.ownPorts(m), func(p Port) bool { return p.Port == port }) {
		port++
	}
	return port
}

// Masters with loopback addresses use one of these ports. They are below those that Linux uses for
// outgoing connections.
const (
	etcdSharedPorts = 20000
	etcdSharedCount = 12000
)

// APIServerAddress is host:port of m's kube-apiserver.
func (c *Cluster) APIServerAddress(m Master) string { return hostPort(m.Address, c.APIServer.Port) }

// BalancerAddress is host:port of m's own load balancer.
func (c *Cluster) BalancerAddress(m Master) string { return hostPort(m.Address, c.FrontDoor.Port) }

// BalancerSockets returns where m's balancer listens. It can only get the virtual ones from systemd.
func (c *Cluster) BalancerSockets(m Master) (own string, virtual []string) {
	if c.FrontDoor.AllAddresses {
		return hostPort("", c.FrontDoor.Port), nil
	}
	return c.BalancerAddress(m), c.VirtualAddresses()
}

// AgentAddress is host:port of m's agent API (mTLS).
func (c *Cluster) AgentAddress(m Master) string { return hostPort(m.Address, c.Agent.Port) }

// GossipAddress is host:port of m's gossip, TCP and UDP.
func (c *Cluster) GossipAddress(m Master) string { return hostPort(m.Address, c.Agent.GossipPort) }

// RendezvousAddress is host:port (agent.joinPort) where m's rendezvous listens for machines with
// the token, TCP and UDP.
func (c *Cluster) RendezvousAddress(m Master) string { return hostPort(m.Address, c.Agent.JoinPort) }

// PodmasterMetricsAddress is host:port of the metrics of Singletons[index]'s podmaster on m.
func (c *Cluster) PodmasterMetricsAddress(m Master, index int) string {
	return hostPort(m.MetricsAddress(), PodmasterMetricsPort+index)
}

// EtcdClientURLs lists the EtcdClientURL of all masters, in the order of the configuration.
func (c *Cluster) EtcdClientURLs() []string {
	urls := make([]string, len(c.Masters))
	for i, m := range c.Masters {
		urls[i] = m.EtcdClientURL()
	}
	return urls
}

// EndpointAddress is the host:port that clients use. Without frontDoor.host and frontDoor.vip it is
// the balancer of m.
func (c *Cluster) EndpointAddress(m Master) string {
	if host := c.FrontDoor.Endpoint(); host != "" {
		return hostPort(host, c.FrontDoor.Port)
	}
	return c.BalancerAddress(m)
}

// MasterByName returns the master with the name.
func (c *Cluster) MasterByName(name string) (Master, bool) {
	for _, m := range c.Masters {
		if m.Name == name {
			return m, true
		}
	}
	return Master{}, false
}

// Port is a port on which a master listens.
type Port struct {
	Address string // the master's own address or MetricsAddress
	Port    int
	User    string // what listens there, in words
	Path    string // the field that sets Port; empty if it is fixed
	Shared  bool   // several of hactl's programs listen there; see package backstop
}

// String is host:port.
func (p Port) String() string { return hostPort(p.Address, p.Port) }

// Ports lists every port on which m listens, in a fixed order, including invalid ones.
func (c *Cluster) Ports(m Master) []Port {
	return append(c.ownPorts(m), Port{
		Address: m.etcdLocalHost(), Port: c.etcdLocalPort(m), User: "etcd, for this master's API server", Shared: true,
	})
}

// ownPorts lists the Ports on which a single program listens.
func (c *Cluster) ownPorts(m Master) []Port {
	var ports []Port
	add := func(address string, port int, user, path string) {
		ports = append(ports, Port{Address: address, Port: port, User: user, Path: path})
	}
	x, local := m.Address, m.MetricsAddress()
	add(x, c.FrontDoor.Port, "the load balancer", "frontDoor.port")
	add(x, c.APIServer.Port, "kube-apiserver", "apiServer.port")
	add(x, c.Agent.Port, "the agent's API", "agent.port")
	add(x, c.Agent.GossipPort, "gossip", "agent.gossipPort")
	add(x, c.Agent.JoinPort, "the machines with the token", "agent.joinPort")
	add(x, EtcdClientPort, "etcd, clients", "")
	add(x, EtcdPeerPort, "etcd, peers", "")
	add(local, EtcdMetricsPort, "etcd, metrics", "")
	add(local, BalancerMetricsPort, "the load balancer's metrics", "")
	add(local, AgentMetricsPort, "the agent's metrics", "")
	add(local, ControllerManagerPort, KubeControllerManager, "")
	add(local, SchedulerPort, KubeScheduler, "")
	if c.Tunnels() {
		add(x, c.APIServer.Egress.Port, "nodes' tunnels", "apiServer.egress.port")
		add(local, EgressMetricsPort, "the egress proxy's metrics", "")
	}
	if c.Failover() == FailoverFence {
		add(x, MasterWitnessPort, "nodes' heartbeats", "")
	}
	for i, s := range c.Singletons {
		add(local, PodmasterMetricsPort+i, "podmaster@"+s.Name, fmt.Sprintf("singletons[%d]", i))
	}
	return ports
}
