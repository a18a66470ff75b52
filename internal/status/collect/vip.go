package collect

import (
	"slices"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/status"
)

// splitVIP moves the lease of the virtual IP from r's singletons to r.VIP, if c has such an address.
func splitVIP(r *status.Report, c *config.Cluster) {
	if c.FrontDoor.VIP == "" {
		return
	}
	v := &status.VIP{Singleton: status.Singleton{Name: config.VIPSingleton}}
	if i := slices.IndexFunc(r.Singletons, func(s status.Singleton) bool { return s.Name == v.Name }); i >= 0 {
		v.Singleton, v.Extra = r.Singletons[i], false
		r.Singletons = slices.Delete(r.Singletons, i, i+1)
	} else if r.Etcd.Quorum == status.Yes { // no master has ever been a candidate
		v.Known, v.Waiting = status.Linearizable, []string{}
	}
	if r.Etcd.Quorum == status.No { // the record is still there, but its holder has given the address up
		v.Holder = ""
	}
	for _, a := range c.FrontDoor.VIPs() {
		v.Addresses = append(v.Addresses, a.String())
	}
	r.VIP = v
}
