package master

import "github.com/hactl/hactl/internal/config"

// UnitNames lists a master's units in the order of starting, like Host.Units, and with its VIPUnit.
func UnitNames(c *config.Cluster) []string {
	names := []string{Etcd, APIServer, Balancer}
	if c.Tunnels() {
		names = []string{Etcd, Egress, APIServer, Balancer}
	}
	if c.FrontDoor.VIP != "" {
		names = append(names, VIP)
	}
	for _, s := range c.Singletons {
		names = append(names, Podmaster+s.Name)
	}
	return append(names, Agent)
}
