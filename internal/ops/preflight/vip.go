package preflight

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/internal/vip/link"
)

// VIP is what stands in the way of one virtual IP.
type VIP struct {
	Address  netip.Addr
	Unusable error            // why no interface can have it
	Owner    net.HardwareAddr // a machine that has it, and is not known as a master
	OwnerErr error
}

func lookVIPs(ctx context.Context, f *Facts) []VIP {
	var masters []string
	for _, m := range f.Cluster.Masters {
		masters = append(masters, m.Address)
	}
	slices.Sort(masters)
	masters = slices.DeleteFunc(slices.Compact(masters), func(a string) bool { return a == f.Master.Address })
	var all []VIP
	for _, p := range link.Places(f.Cluster.FrontDoor, f.Master) {
		l, err := p.Find()
		v := VIP{Address: p.Address, Unusable: err}
		if err == nil && !l.Has && len(f.Cluster.FrontDoor.VIPHooks.Take) == 0 {
			v.Owner, v.OwnerErr = l.Stranger(ctx, masters)
		}
		all = append(all, v)
	}
	return all
}

// judgeVIPs only warns a running master, whose unit leaves the address alone until it is free.
func judgeVIPs(f *Facts, v *verdict) {
	for _, vip := range f.VIPs {
		level := f.unlessMember()
		switch {
		case errors.Is(vip.Unusable, link.ErrConfigured):
			v.Add(level, "stop what put it there, such as keepalived or kube-vip", "frontDoor.vip %v", vip.Unusable)
		case vip.Unusable != nil:
			v.Add(level, "choose an address in the masters' subnet, or set frontDoor.vipInterface or frontDoor.vipHooks",
				"this machine cannot hold frontDoor.vip: %v", vip.Unusable)
		case vip.OwnerErr != nil:
			unknown(v, vip.OwnerErr)
		case vip.Owner != nil:
			if f.Cluster.FrontDoor.VIPInterface != "" || f.Cluster.Discovery != nil { // it may be a master after all
				level = Warning
			}
			v.Add(level, "unless that is a master, remove the address from it, or choose another", "another machine has frontDoor.vip %s: %s", vip.Address, vip.Owner)
		}
	}
}
