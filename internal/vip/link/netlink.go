package link

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// address is one address of an interface.
type address struct {
	netip.Prefix
	index int
	flags uint8 // IFA_F_*
}

// ours reports whether the address is of the kind that add makes.
func (a address) ours() bool { return a.IsSingleIP() && a.flags&unix.IFA_F_PERMANENT == 0 }

// addresses lists the machine's addresses in the kernel's order.
func addresses() ([]address, error) {
	dump, err := syscall.NetlinkRIB(unix.RTM_GETADDR, unix.AF_UNSPEC)
	if err != nil {
		return nil, fmt.Errorf("list the addresses: %w", err)
	}
	messages, err := syscall.ParseNetlinkMessage(dump)
	if err != nil {
		return nil, fmt.Errorf("list the addresses: %w", err)
	}
	var all []address
	for _, m := range messages {
		if m.Header.Type != unix.RTM_NEWADDR || len(m.Data) < unix.SizeofIfAddrmsg {
			continue
		}
		attributes, err := syscall.ParseNetlinkRouteAttr(&m)
		if err != nil {
			return nil, fmt.Errorf("list the addresses: %w", err)
		}
		var ip netip.Addr
		for _, a := range attributes { // if there are both, IFA_ADDRESS may be the peer's
			if a.Attr.Type == unix.IFA_LOCAL || a.Attr.Type == unix.IFA_ADDRESS && !ip.IsValid() {
				ip, _ = netip.AddrFromSlice(a.Value)
			}
		}
		all = append(all, address{netip.PrefixFrom(ip, int(m.Data[1])), int(binary.NativeEndian.Uint32(m.Data[4:])), m.Data[2]})
	}
	return all, nil
}

func add(index int, addr netip.Addr, seconds uint32) error {
	body := attribute(addressMessage(index, addr), unix.IFA_CACHEINFO, words(0, seconds, 0, 0)) // preferred, valid
	if addr.Is6() {
		// The last holder may still answer, and duplicate detection would then disable the address.
		body = attribute(body, unix.IFA_FLAGS, words(unix.IFA_F_NODAD|unix.IFA_F_NOPREFIXROUTE))
	}
	return request(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, body)
}

func remove(index int, addr netip.Addr) error {
	return request(unix.RTM_DELADDR, 0, addressMessage(index, addr))
}

// addressMessage returns a struct ifaddrmsg, and the address.
func addressMessage(index int, addr netip.Addr) []byte {
	family := byte(unix.AF_INET6)
	if addr.Is4() {
		family = unix.AF_INET
	}
	body := append([]byte{family, byte(addr.BitLen()), 0, unix.RT_SCOPE_UNIVERSE}, words(uint32(index))...)
	return attribute(attribute(body, unix.IFA_LOCAL, addr.AsSlice()), unix.IFA_ADDRESS, addr.AsSlice())
}

// attribute appends a value whose length is a multiple of four.
func attribute(b []byte, kind uint16, value []byte) []byte {
	b = binary.NativeEndian.AppendUint16(b, uint16(unix.SizeofRtAttr+len(value)))
	return append(binary.NativeEndian.AppendUint16(b, kind), value...)
}

func words(values ...uint32) (b []byte) {
	for _, v := range values {
		b = binary.NativeEndian.AppendUint32(b, v)
	}
	return b
}

// request sends one message and returns the kernel's verdict, which is there when the sending returns.
func request(kind, flags uint16, body []byte) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	m := binary.NativeEndian.AppendUint16(words(uint32(unix.SizeofNlMsghdr+len(body))), kind)
	m = binary.NativeEndian.AppendUint16(m, flags|unix.NLM_F_REQUEST|unix.NLM_F_ACK)
	m = append(append(m, words(1, 0)...), body...)
	if err := unix.Sendto(fd, m, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	var ack [unix.SizeofNlMsghdr + 4]byte
	if _, _, err := unix.Recvfrom(fd, ack[:], unix.MSG_DONTWAIT); err != nil {
		return err
	}
	if code := int32(binary.NativeEndian.Uint32(ack[unix.SizeofNlMsghdr:])); code != 0 {
		return unix.Errno(-code)
	}
	return nil
}

// Follow calls changed whenever an interface or an address has changed, until ctx ends.
func Follow(ctx context.Context, changed func()) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("follow the interfaces: %w", err)
	}
	f := os.NewFile(uintptr(fd), "netlink")
	defer f.Close()
	const groups = unix.RTMGRP_LINK | unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups}); err != nil {
		return fmt.Errorf("follow the interfaces: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = f.Close() })()
	for {
		var header [unix.SizeofNlMsghdr]byte
		switch _, err := f.Read(header[:]); {
		case ctx.Err() != nil:
			return nil
		case err != nil && !errors.Is(err, unix.ENOBUFS): // lost messages are changes, too
			return fmt.Errorf("follow the interfaces: %w", err)
		}
		changed()
	}
}
