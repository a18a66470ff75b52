package link

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/config"
)

// ErrConfigured is returned by Find if something else has given this machine the address, and its neighbours
// could therefore send packets to a master that is not the holder.
var ErrConfigured = errors.New("something else has configured it on this machine")

// Place says where an address belongs: on the interface called Name, else on the one with the address
// Beside, else on the one in its subnet.
type Place struct {
	Address netip.Addr
	Name    string
	Beside  netip.Addr // set if hooks route the address
}

// Places returns those of f's virtual IPs on the master self. With hooks they need not be in its subnet.
func Places(f config.FrontDoor, self config.Master) []Place {
	var all []Place
	for _, a := range f.VIPs() {
		p := Place{Address: a, Name: f.VIPInterface}
		if len(f.VIPHooks.Take) > 0 {
			p.Beside, _ = netip.ParseAddr(self.Address) // validated
		}
		all = append(all, p)
	}
	return all
}

// Link is the interface of a Place at one moment. It goes stale: a VLAN that is created again has
// another index.
type Link struct {
	net.Interface
	Address netip.Addr
	Has     bool // the address is there, behind the machine's own

	configured bool // something else keeps the address on this machine
}

// Find returns the interface if it can carry the address now: it is up, and has an address of the
// machine's own in the same family.
func (p Place) Find() (Link, error) {
	all, err := addresses()
	if err != nil {
		return Link{}, err
	}
	interfaces, err := net.Interfaces()
	if err != nil {
		return Link{}, fmt.Errorf("list the interfaces: %w", err)
	}
	return p.choose(interfaces, all)
}

func (p Place) choose(interfaces []net.Interface, all []address) (Link, error) {
	// A cloud's agent may add an address that is routed to the machine. That attracts no packets.
	foreign := slices.IndexFunc(all, func(a address) bool { return a.Addr() == p.Address && !a.ours() })
	if routed := foreign >= 0 && p.Beside.IsValid() && all[foreign].IsSingleIP(); foreign >= 0 && !routed {
		return Link{}, fmt.Errorf("%s: %w", p.Address, ErrConfigured)
	}
	index, bits := 0, -1
	for _, a := range all {
		in := !p.Beside.IsValid() && a.Contains(p.Address) && a.Addr() != p.Address
		if in && p.Address.Is4() && a.Bits() < 31 && !a.Contains(p.Address.Next()) {
			return Link{}, fmt.Errorf("%s is the broadcast address of %s", p.Address, a.Masked())
		}
		if fits := in || a.Addr() == p.Beside; fits && a.Bits() > bits {
			index, bits = a.index, a.Bits()
		}
	}
	i := slices.IndexFunc(interfaces, func(i net.Interface) bool {
		found := p.Name == "" && i.Index == index
		return i.Name == p.Name || found
	})
	switch {
	case i < 0 && p.Name != "":
		return Link{}, fmt.Errorf("there is no interface %s", p.Name)
	case i < 0:
		return Link{}, fmt.Errorf("no interface is in the subnet of %s", p.Address)
	case interfaces[i].Flags&net.FlagRunning == 0:
		return Link{}, fmt.Errorf("%s is down", interfaces[i].Name)
	}
	l := Link{Interface: interfaces[i], Address: p.Address, configured: foreign >= 0}
	own := slices.IndexFunc(all, func(a address) bool {
		return a.index == l.Index && a.Addr() != p.Address && a.Addr().Is4() == p.Address.Is4() &&
			!a.Addr().IsLinkLocalUnicast() && a.flags&linux.IFA_F_TENTATIVE == 0
	})
	if own < 0 {
		return Link{}, fmt.Errorf("%s has no address of its own in the family of %s", l.Name, p.Address)
	}
	// With IPv4 the first address is the default source. With IPv6 the newest is always first.
	at := slices.IndexFunc(all, func(a address) bool { return a.index == l.Index && a.Addr() == p.Address })
	hasIPv6 := at >= 0 && p.Address.Is6()
	l.Has = l.configured || at > own || hasIPv6
	return l, nil
}

// Lifetime rounds d up to whole seconds, in which the kernel counts.
func Lifetime(d time.Duration) time.Duration {
	return max(time.Second, (d + time.Second - 1).Truncate(time.Second))
}

// Put adds the address, or renews it. The kernel removes it after Lifetime(lifetime).
func (l Link) Put(lifetime time.Duration) error {
	if l.configured {
		return nil
	}
	if !l.Has { // it may be on another interface, or ahead of the machine's own
		if err := Remove(l.Address); err != nil {
			return err
		}
	}
	if err := add(l.Index, l.Address, uint32(Lifetime(lifetime)/time.Second)); err != nil {
		return fmt.Errorf("add %s to %s: %w", l.Address, l.Name, err)
	}
	return nil
}

// Remove takes the address from every interface on which Put has left it.
func Remove(addr netip.Addr) error {
	all, err := addresses()
	for _, a := range all {
		if a.Addr() != addr || !a.ours() {
			continue
		}
		if err := remove(a.index, addr); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) && !errors.Is(err, unix.ENODEV) {
			return fmt.Errorf("remove %s: %w", addr, err)
		}
	}
	return err
}
