package link

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

// address is one address of an interface.
type address struct {
	netip.Prefix
	index int
	flags uint8 // IFA_F_*
}

// ours reports whether the address is of the kind that add makes.
func (a address) ours() bool { return a.IsSingleIP() && a.flags&linux.IFA_F_PERMANENT == 0 }

// addresses lists the machine's addresses in the kernel's order.
func addresses() ([]address, error) {
	dump, err := linux.NetlinkRIB(linux.RTM_GETADDR, unix.AF_UNSPEC)
	if err != nil {
		return nil, fmt.Errorf("list the addresses: %w", err)
	}
	messages, err := linux.ParseNetlinkMessage(dump)
	if err != nil {
		return nil, fmt.Errorf("list the addresses: %w", err)
	}
	var all []address
	for _, m := range messages {
		if m.Header.Type != unix.RTM_NEWADDR || len(m.Data) < linux.SizeofIfAddrmsg {
			continue
		}
		attributes, err := linux.ParseNetlinkRouteAttr(&m)
		if err != nil {
			return nil, fmt.Errorf("list the addresses: %w", err)
		}
		var ip netip.Addr
		for _, a := range attributes { // if there are both, IFA_ADDRESS may be the peer's
			if fallback := a.Attr.Type == linux.IFA_ADDRESS && !ip.IsValid(); a.Attr.Type == linux.IFA_LOCAL || fallback {
				ip, _ = netip.AddrFromSlice(a.Value)
			}
		}
		all = append(all, address{netip.PrefixFrom(ip, int(m.Data[1])), int(binary.NativeEndian.Uint32(m.Data[4:])), m.Data[2]})
	}
	return all, nil
}

func add(index int, addr netip.Addr, seconds uint32) error {
	body := attribute(addressMessage(index, addr), linux.IFA_CACHEINFO, words(0, seconds, 0, 0)) // preferred, valid
	if addr.Is6() {
		// The last holder may still answer, and duplicate detection would then disable the address.
		body = attribute(body, linux.IFA_FLAGS, words(linux.IFA_F_NODAD|linux.IFA_F_NOPREFIXROUTE))
	}
	return request(unix.RTM_NEWADDR, linux.NLM_F_CREATE|linux.NLM_F_REPLACE, body)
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
	body := append([]byte{family, byte(addr.BitLen()), 0, linux.RT_SCOPE_UNIVERSE}, words(uint32(index))...)
	return attribute(attribute(body, linux.IFA_LOCAL, addr.AsSlice()), linux.IFA_ADDRESS, addr.AsSlice())
}

// attribute appends a value whose length is a multiple of four.
func attribute(b []byte, kind uint16, value []byte) []byte {
	b = binary.NativeEndian.AppendUint16(b, uint16(linux.SizeofRtAttr+len(value)))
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
	fd, err := unix.Socket(linux.AF_NETLINK, unix.SOCK_RAW|linux.SOCK_CLOEXEC, linux.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	m := binary.NativeEndian.AppendUint16(words(uint32(linux.SizeofNlMsghdr+len(body))), kind)
	m = binary.NativeEndian.AppendUint16(m, flags|linux.NLM_F_REQUEST|linux.NLM_F_ACK)
	m = append(append(m, words(1, 0)...), body...)
	if err := unix.Sendto(fd, m, 0, &linux.SockaddrNetlink{Family: linux.AF_NETLINK}); err != nil {
		return err
	}
	var ack [linux.SizeofNlMsghdr + 4]byte
	if _, _, err := unix.Recvfrom(fd, ack[:], unix.MSG_DONTWAIT); err != nil {
		return err
	}
	if code := int32(binary.NativeEndian.Uint32(ack[linux.SizeofNlMsghdr:])); code != 0 {
		return unix.Errno(-code)
	}
	return nil
}

// Follow calls changed whenever an interface or an address has changed, until ctx ends.
func Follow(ctx context.Context, changed func()) error {
	fd, err := unix.Socket(linux.AF_NETLINK, unix.SOCK_RAW|linux.SOCK_CLOEXEC|linux.SOCK_NONBLOCK, linux.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("follow the interfaces: %w", err)
	}
	f := os.NewFile(uintptr(fd), "netlink")
	defer f.Close()
	const groups = linux.RTMGRP_LINK | linux.RTMGRP_IPV4_IFADDR | linux.RTMGRP_IPV6_IFADDR
	if err := unix.Bind(fd, &linux.SockaddrNetlink{Family: linux.AF_NETLINK, Groups: groups}); err != nil {
		return fmt.Errorf("follow the interfaces: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = f.Close() })()
	for {
		var header [linux.SizeofNlMsghdr]byte
		switch _, err := f.Read(header[:]); {
		case ctx.Err() != nil:
			return nil
		case err != nil && !errors.Is(err, unix.ENOBUFS): // lost messages are changes, too
			return fmt.Errorf("follow the interfaces: %w", err)
		}
		changed()
	}
}
