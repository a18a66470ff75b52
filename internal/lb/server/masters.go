package server

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/lb"
)

// Masters returns the masters' API servers as a source of backends that follows cluster.yaml, and the
// present content of that file. If it is invalid, the saved copy of the list is enough, and the cluster
// is nil: flags must then give what would otherwise come from it.
func Masters(l layout.Layout) (lb.Source, *config.Cluster, error) {
	cluster, err := config.Load(l)
	if err != nil {
		if _, saved := os.Stat(l.BackendsFile()); saved != nil {
			return nil, nil, err
		}
		cluster = nil
	}
	return lb.Watched([]string{l.ConfigFile(), l.ConfigDropIns()}, func() (list []lb.Backend, err error) {
		cluster, err := config.Load(l)
		if err != nil {
			return nil, err
		}
		for _, m := range cluster.Masters {
			list = append(list, lb.Backend{Name: m.Name, Address: cluster.APIServerAddress(m), Weight: 1})
		}
		return list, nil
	}), cluster, nil
}

// OnMaster sets the addresses that o lacks to those of the named master, if cluster has it. Any other
// machine listens to the masters' distress calls.
func (o *Options) OnMaster(l layout.Layout, cluster *config.Cluster, name string) {
	m, ok := cluster.MasterByName(name)
	if !ok {
		o.Balancer.MastersPort = cluster.FrontDoor.Port
		return
	}
	o.Balancer.Master = true
	if len(o.Listen) == 0 {
		own, virtual := cluster.BalancerSockets(m)
		o.Listen, o.Virtual = []string{own}, virtual
		for _, a := range cluster.FrontDoor.VIPs() {
			o.Balancer.Data.Virtual = append(o.Balancer.Data.Virtual, netip.AddrPortFrom(a, uint16(cluster.FrontDoor.Port)))
		}
		// Every node has the API at the same address. It is not in the socket unit, so that a master
		// becomes a node by a reload, which interrupts no client. Masters that share a machine are no nodes.
		_, err := os.Stat(filepath.Join(l.State(), layout.WorkerJournalName))
		isNode := err == nil || cluster.MastersAreNodes()
		if isNode && !net.ParseIP(m.Address).IsLoopback() && !cluster.FrontDoor.AllAddresses {
			o.Loopback = net.JoinHostPort("127.0.0.1", strconv.Itoa(cluster.FrontDoor.Port))
		}
	}
	if o.Metrics == "" {
		o.Metrics = m.BalancerMetricsAddress()
	}
}
