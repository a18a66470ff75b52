//go:build linux

package pods

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"runtime"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

const (
	peerName     = "eth0"
	routeTable   = 26721
	rulePriority = 8 // before those of network plugins and VPNs
	// The numbers of two settings of an interface, from linux/ip.h.
	rpFilter, srcValidMark = 8, 24
)

// link is a veth pair from the node to a network namespace, which ends with this process. Marked
// packets for API servers are routed into it.
type link struct {
	inside     netns.NsHandle
	node, peer netlink.Link
	rule       *netlink.Rule
	// servers are never removed: connections that were addressed to a lost one are still relayed.
	servers map[netip.AddrPort]bool
}

// newLink creates the namespace and the pair, unless it inherits them.
func newLink(service netip.Addr, inherited fdStore) (_ *link, err error) {
	l := &link{inside: netns.None(), rule: netlink.NewRule(), servers: map[netip.AddrPort]bool{}}
	everywhere := netip.IPv4Unspecified()
	l.rule.Family, l.rule.Priority, l.rule.Table = unix.AF_INET, rulePriority, routeTable
	l.rule.Mark, l.rule.Mask = mark, new(uint32(markMask))
	l.rule.Protocol = unix.RTPROT_KERNEL // systemd-networkd removes all other rules that it does not know
	if service.Is6() {
		l.rule.Family, everywhere = unix.AF_INET6, netip.IPv6Unspecified()
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.close())
		}
	}()
	if files := inherited[kindNamespace]; len(files) > 0 {
		return l, l.adopt(files[0])
	}
	if err := onThread(func() (err error) { l.inside, err = netns.New(); return err }); err != nil {
		return nil, fmt.Errorf("create a network namespace: %w", err)
	}
	if old, err := netlink.LinkByName(name); err == nil {
		_ = netlink.LinkDel(old) // the kernel is removing it, too, with the namespace of a killed process
	}
	// Without neighbour discovery an interface sends to its own hardware address, so both ends have the same.
	pair := netlink.NewVeth(netlink.NewLinkAttrs())
	pair.Name, pair.PeerName, pair.PeerNamespace = name, peerName, netlink.NsFd(l.inside)
	pair.HardwareAddr = net.HardwareAddr{2, 'h', 'a', 'c', 't', 'l'}
	pair.PeerHardwareAddr = pair.HardwareAddr
	if err := netlink.LinkAdd(pair); err != nil {
		return nil, err
	}
	l.node = pair
	// Even a loose rp_filter drops what arrives at an interface without an address. Nothing chooses this one.
	unused := &netlink.Addr{IPNet: ipNet(netip.MustParseAddr("127.104.97.1"), 32), Scope: unix.RT_SCOPE_HOST}
	if err := errors.Join(netlink.LinkSetARPOff(pair), netlink.AddrAdd(pair, unused), netlink.LinkSetUp(pair)); err != nil {
		return nil, err
	}
	return l, l.within(func() (err error) {
		if l.peer, err = netlink.LinkByName(peerName); err != nil {
			return err
		}
		return errors.Join(
			netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}),
			netlink.LinkSetARPOff(l.peer), netlink.LinkSetUp(l.peer),
			netlink.RouteAdd(&netlink.Route{LinkIndex: l.peer.Attrs().Index, Dst: ipNet(everywhere, 0)}),
		)
	})
}

// adopt takes over a predecessor's namespace and pair.
func (l *link) adopt(namespace *os.File) error {
	fd, err := unix.FcntlInt(namespace.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}
	l.inside = netns.NsHandle(fd)
	if l.node, err = netlink.LinkByName(name); err != nil {
		return err
	}
	return l.within(func() (err error) { l.peer, err = netlink.LinkByName(peerName); return err })
}

// serve passes a listener for each new server to accept. It also restores the node's routes, if another
// program has removed them.
func (l *link) serve(servers []netip.AddrPort, accept func(*net.TCPListener)) error {
	for _, at := range servers {
		if l.servers[at] {
			continue
		}
		if err := l.within(func() error {
			if err := netlink.AddrReplace(l.peer, &netlink.Addr{IPNet: ipNet(at.Addr(), at.Addr().BitLen()), Flags: unix.IFA_F_NODAD}); err != nil {
				return err
			}
			ln, err := listen(at)
			if err == nil {
				accept(ln)
			}
			return err
		}); err != nil {
			return fmt.Errorf("stand in for %s: %w", at, err)
		}
		l.servers[at] = true
	}
	errs := []error{l.acceptReplies(), netlink.RuleAdd(l.rule)}
	for at := range l.servers {
		errs = append(errs, netlink.RouteAdd(&netlink.Route{Table: routeTable, LinkIndex: l.node.Attrs().Index, Dst: ipNet(at.Addr(), at.Addr().BitLen())}))
	}
	for _, err := range errs {
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("route through %s: %w", name, err)
		}
	}
	return nil
}

// acceptReplies lets packets from the API servers' addresses pass the reverse path filter. udev may
// make it strict again, and then only the mark helps, which the resets of a killed process lack.
func (l *link) acceptReplies() error {
	if have, _ := os.ReadFile("/proc/sys/net/ipv4/conf/" + name + "/rp_filter"); string(have) == "2\n" {
		have, _ = os.ReadFile("/proc/sys/net/ipv4/conf/" + name + "/src_valid_mark")
		if string(have) == "1\n" {
			return nil
		}
	}
	which, spec := nl.NewIfInfomsg(unix.AF_UNSPEC), nl.NewRtAttr(unix.IFLA_AF_SPEC, nil) // the unit cannot write in /proc/sys
	which.Index = int32(l.node.Attrs().Index)
	conf := spec.AddRtAttr(unix.AF_INET, nil).AddRtAttr(unix.IFLA_INET_CONF, nil)
	conf.AddRtAttr(rpFilter, native(2))
	conf.AddRtAttr(srcValidMark, native(1))
	request := nl.NewNetlinkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK)
	request.AddData(which)
	request.AddData(spec)
	_, err := request.Execute(unix.NETLINK_ROUTE, 0)
	return err
}

// close removes the interface, with its routes, and the rule.
func (l *link) close() error {
	if l.node != nil {
		_ = netlink.LinkDel(l.node) // somebody else may have
	}
	_ = netlink.RuleDel(l.rule)
	if !l.inside.IsOpen() {
		return nil
	}
	return l.inside.Close()
}

// within calls f in the namespace. Sockets that it opens stay there.
func (l *link) within(f func() error) error {
	return onThread(func() error {
		if err := netns.Set(l.inside); err != nil {
			return err
		}
		return f()
	})
}

// onThread calls f, which may change its thread's network namespace, and changes it back.
func onThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // unless it is unlocked, nothing else ever runs on it
		node, err := netns.Get()
		if err != nil {
			done <- err
			return
		}
		defer node.Close()
		err = f()
		back := netns.Set(node)
		if back == nil {
			runtime.UnlockOSThread()
		}
		done <- errors.Join(err, back)
	}()
	return <-done
}

// isLocal reports whether this machine has the address.
func isLocal(a netip.Addr) bool {
	routes, err := netlink.RouteGet(a.AsSlice())
	return err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
}

func ipNet(a netip.Addr, bits int) *net.IPNet {
	return &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(bits, a.BitLen())}
}
