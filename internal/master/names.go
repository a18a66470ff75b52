package master

import "github.com/hactl/hactl/internal/config"

// UnitNames lists a master's units in the order of starting, like Host.Units.
func UnitNames(c *config.Cluster) []string {
	names := []string{Etcd, APIServer, Balancer}
	if c.Tunnels() {
		names = []string{Etcd, Egress, APIServer, Balancer}
	}
	for _, s := range c.Singletons {
		names = append(names, Podmaster+s.Name)
	}
	return append(names, Agent)
}
