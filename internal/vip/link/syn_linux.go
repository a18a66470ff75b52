package link

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

// maxSYNs ends Forward if they keep coming. The socket's buffer usually has room for fewer.
const maxSYNs = 1000

// SYNs is a packet socket, in whose buffer the kernel keeps a copy of each TCP SYN for a Link's address, even after
// the address has gone.
type SYNs struct {
	link Link
	fd   int
}

// KeepSYNs begins to keep them, which needs CAP_NET_RAW.
func (l Link) KeepSYNs() (*SYNs, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open a raw socket: %w", err)
	}
	filter := synFilter(l.Address)
	err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
	if err = errors.Join(err, unix.Bind(fd, l.neighbour(nil))); err != nil {
		return nil, errors.Join(fmt.Errorf("listen on %s: %w", l.Name, err), unix.Close(fd))
	}
	return &SYNs{link: l, fd: fd}, nil
}

// Close closes the socket.
func (s *SYNs) Close() error { return unix.Close(s.fd) }

// Forward sends the SYNs that have arrived since the last call to another machine, which answers the clients directly.
func (s *SYNs) Forward(to net.HardwareAddr) error {
	packet := make([]byte, 256)
	for range maxSYNs {
		size, err := unix.Read(s.fd, packet)
		if errors.Is(err, unix.EAGAIN) {
			break
		}
		if err != nil {
			return fmt.Errorf("read a SYN: %w", err)
		}
		if syn := withChecksum(packet[:size], s.link.Address); syn != nil {
			if err := unix.Sendto(s.fd, syn, 0, s.link.neighbour(to)); err != nil {
				return fmt.Errorf("forward a SYN to %s: %w", to, err)
			}
		}
	}
	return nil
}

// neighbour returns the address for packets of l's IP version.
func (l Link) neighbour(mac net.HardwareAddr) *unix.SockaddrLinklayer {
	protocol := uint16(unix.ETH_P_IPV6)
	if l.Address.Is4() {
		protocol = unix.ETH_P_IP
	}
	to := &unix.SockaddrLinklayer{Protocol: networkOrder(protocol), Ifindex: l.Index, Halen: uint8(len(mac))}
	copy(to.Addr[:], mac)
	return to
}

// header returns the size of an IP header without options. It ends with the source and the destination.
func header(addr netip.Addr) int {
	if addr.Is4() {
		return 20
	}
	return 40
}

// synFilter returns a BPF program that accepts SYNs for addr, if their IP header has no options.
func synFilter(addr netip.Addr) (program []unix.SockFilter) {
	want := func(offset int, mask, value uint32) {
		program = append(program,
			unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: uint32(offset)},
			unix.SockFilter{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: mask},
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: value, Jt: 1},
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K})
	}
	if addr.Is4() {
		want(0, 0xff<<24, 0x45<<24)
		want(8, 0xff<<16, unix.IPPROTO_TCP<<16)
	} else {
		want(4, 0xff<<8, unix.IPPROTO_TCP<<8)
	}
	to := addr.AsSlice()
	for i := 0; i < len(to); i += 4 {
		want(header(addr)-len(to)+i, 0xffffffff, binary.BigEndian.Uint32(to[i:]))
	}
	const syn, synAckRstFin = 0x02, 0x17
	want(header(addr)+12, synAckRstFin<<16, syn<<16)
	return append(program, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 0xffff})
}

// withChecksum completes a packet for addr, since a sender on the same physical machine leaves the checksum out.
// It returns nil unless the packet has a whole TCP header.
func withChecksum(packet []byte, addr netip.Addr) []byte {
	at := header(addr)
	if len(packet) < at+tcpHeader {
		return nil
	}
	end := at + int(packet[at+12]>>4)*4 // Ethernet may have padded it
	if end < at+tcpHeader || end > len(packet) {
		return nil
	}
	addresses := packet[at-2*addr.BitLen()/8 : at]
	setChecksum(packet[at:end], addresses)
	return packet
}
