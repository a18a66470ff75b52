package master

import (
	"cmp"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

// Names of a master's units. A singleton's is Podmaster and its name.
const (
	Etcd      = config.EtcdUnit
	APIServer = config.APIServerUnit
	Egress    = config.EgressUnit // only if the configuration has Tunnels
	Balancer  = config.BalancerUnit
	VIP       = config.VIPUnit // moves the virtual IP, if the configuration has one
	Agent     = config.AgentUnit
	Podmaster = config.PodmasterUnit
	Upgrade   = "hactl-upgrade" // transient: it does this master's part of an upgrade
)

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

var shortNames = map[string]string{
	"etcd":       Etcd,
	"lb":         Balancer,
	"egress":     Egress,
	"agent":      Agent,
	"apiserver":  APIServer,
	"scheduler":  "kube-scheduler",
	"kcm":        "kube-controller-manager",
	"controller": "kube-controller-manager",
}

// FullName returns the name of the unit or singleton that a user typed, perhaps in its short form.
func FullName(typed string) string {
	typed = strings.TrimSuffix(typed, ".service")
	return cmp.Or(shortNames[typed], typed)
}
