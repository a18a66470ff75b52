package link

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

const (
	// Pause is the least time between two announcements, or two neighbour solicitations: RFC 4861's RetransTimer,
	// and a margin. It also keeps ARP far below the 15 packets a second at which switches shut a port.
	Pause = 1050 * time.Millisecond
	// maxAdvertisements is how many unsolicited ones may follow a change (RFC 4861, 7.2.6).
	maxAdvertisements = 3
)

// Neighbours speaks ARP or neighbour discovery about a Link's address.
type Neighbours struct {
	link Link
	fd   int
	file *os.File // owns fd
}

// etherARP is ARP's protocol number in network byte order.
var etherARP = networkOrder(linux.ETH_P_ARP)

func networkOrder(n uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, n))
}

// Neighbours opens a raw socket, which needs CAP_NET_RAW.
func (l Link) Neighbours() (*Neighbours, error) {
	if len(l.HardwareAddr) != macBytes {
		return nil, fmt.Errorf("%s is not an Ethernet interface", l.Name)
	}
	const flags = linux.SOCK_CLOEXEC | linux.SOCK_NONBLOCK
	domain, kind, protocol, bind := unix.AF_INET6, unix.SOCK_RAW, unix.IPPROTO_ICMPV6, l.bindICMP
	if l.Address.Is4() {
		domain, kind, protocol, bind = linux.AF_PACKET, unix.SOCK_DGRAM, 0, l.bindARP
	}
	fd, err := unix.Socket(domain, kind|flags, protocol)
	if err != nil {
		return nil, fmt.Errorf("open a raw socket: %w", err)
	}
	if err := bind(fd); err != nil {
		return nil, errors.Join(fmt.Errorf("bind to %s: %w", l.Name, err), unix.Close(fd))
	}
	return &Neighbours{link: l, fd: fd, file: os.NewFile(uintptr(fd), l.Name)}, nil
}

func (l Link) bindARP(fd int) error {
	return unix.Bind(fd, &linux.SockaddrLinklayer{Protocol: etherARP, Ifindex: l.Index})
}

func (l Link) bindICMP(fd int) error {
	return errors.Join(
		linux.BindToDevice(fd, l.Name),
		unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255), // RFC 4861, 7.1
		unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_LOOP, 0),
	)
}

// Close closes the socket.
func (n *Neighbours) Close() error { return n.file.Close() }

// Announce tells all neighbours that the address is here. before is how often they have been told so far.
// Calls must be at least Pause apart.
func (n *Neighbours) Announce(before int) (err error) {
	addr, mac := n.link.Address, n.link.HardwareAddr
	if addr.Is6() {
		if before >= maxAdvertisements {
			return nil
		}
		return n.sendICMP(ndp(advertisement, override, addr, targetMAC, mac), netip.IPv6LinkLocalAllNodes())
	}
	// Some devices learn only from requests, and others only from replies. After the first time they take turns.
	if before%2 == 0 {
		err = n.sendARP(arp(arpRequest, mac, addr, noMAC, addr))
	}
	if before%2 == 1 || before == 0 {
		err = errors.Join(err, n.sendARP(arp(arpReply, mac, addr, mac, addr)))
	}
	return err
}

// Ask asks once who has the address, listens for the whole of wait, and returns the machine that
// claimed it last, or nil.
func (n *Neighbours) Ask(wait time.Duration) (owner net.HardwareAddr, err error) {
	addr, mac := n.link.Address, n.link.HardwareAddr
	if addr.Is6() {
		err = n.sendICMP(ndp(solicitation, 0, addr, sourceMAC, mac), solicitedNode(addr))
	} else { // without a sender, so that no cache changes (RFC 5227, 2.1.1)
		err = n.sendARP(arp(arpRequest, mac, netip.IPv4Unspecified(), noMAC, addr))
	}
	for end := time.Now().Add(wait); err == nil; {
		var by net.HardwareAddr
		if by, err = n.await(end); by == nil && err == nil {
			return owner, nil
		}
		owner = by
	}
	return nil, fmt.Errorf("ask for %s on %s: %w", addr, n.link.Name, err)
}

// await returns the next other machine that claims the address, or nil if none does until end.
func (n *Neighbours) await(end time.Time) (net.HardwareAddr, error) {
	err := n.file.SetReadDeadline(end)
	for packet := make([]byte, 256); err == nil; {
		var size int
		size, err = n.file.Read(packet)
		if by := claimant(packet[:size], n.link.Address); by != nil && !slices.Equal(by, n.link.HardwareAddr) {
			return by, nil
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, nil
	}
	return nil, err
}

func (n *Neighbours) sendARP(packet []byte) error {
	to := &linux.SockaddrLinklayer{Protocol: etherARP, Ifindex: n.link.Index, Halen: macBytes, Addr: [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}}
	return unix.Sendto(n.fd, packet, 0, to)
}

func (n *Neighbours) sendICMP(packet []byte, to netip.Addr) error {
	return unix.Sendto(n.fd, packet, 0, &unix.SockaddrInet6{Addr: to.As16(), ZoneId: uint32(n.link.Index)})
}

// Owner returns the other machine that has the address, or nil if three questions get no answer.
func (l Link) Owner(ctx context.Context) (owner net.HardwareAddr, err error) {
	n, err := l.Neighbours()
	if err != nil {
		return nil, err
	}
	defer n.Close()
	for _, wait := range listenTimes(l.Address) {
		if owner == nil && err == nil && ctx.Err() == nil {
			owner, err = n.Ask(wait)
		}
	}
	return owner, errors.Join(err, ctx.Err())
}

// listenTimes returns how long Owner listens after each question. The last time is a whole Pause, because the
// caller may then take the address, announce it, and have to answer the other candidates, all at once.
func listenTimes(addr netip.Addr) []time.Duration {
	if addr.Is4() {
		return []time.Duration{Pause / 2, Pause / 2, Pause}
	}
	return []time.Duration{Pause, Pause, Pause}
}

// Stranger is like Owner, but returns nil for a machine that also has one of the known addresses.
func (l Link) Stranger(ctx context.Context, known []string) (net.HardwareAddr, error) {
	owner, err := l.Owner(ctx)
	if owner == nil || err != nil {
		return nil, err
	}
	for _, text := range known {
		if l.Address, err = netip.ParseAddr(text); err != nil {
			continue
		}
		if mac, err := l.Owner(ctx); err != nil || slices.Equal(mac, owner) {
			return nil, err
		}
	}
	return owner, nil
}
