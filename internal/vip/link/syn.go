package link

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/linux"
)

const (
	// lateSYNs is when all SYNs are sent again. Some may have been on their way during the announcement, and a
	// kernel only routes a new IPv6 address after a moment. A second copy does no harm.
	lateSYNs = 50 * time.Millisecond
	maxSYNs  = 1000 // the socket's buffer usually has room for fewer
	// offloadHeader precedes each frame. It says if the checksum is still to be computed, as for a sender on the same physical machine.
	offloadHeader  = 10
	ethernetHeader = 14
	maxFrame       = 1 << 11
)

// KeepSYNs makes the kernel keep a copy of each TCP SYN for l's address, even after the address has gone. It needs CAP_NET_RAW.
//
// Call forward once. It sends the copies to the next machine that announces the address, whose kernel answers the clients
// directly. After a Pause without an announcement it gives up, since the clients have repeated their SYNs by then.
func (l Link) KeepSYNs() (forward func() error, err error) {
	n, err := l.Neighbours()
	if err != nil {
		return nil, err
	}
	syns, err := l.openSYNs()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("keep the SYNs on %s: %w", l.Name, err), n.Close())
	}
	return func() error {
		defer n.Close()
		defer unix.Close(syns)
		holder, err := n.await(time.Now().Add(Pause))
		if holder == nil {
			return err
		}
		var frames [][]byte
		for _, wait := range []time.Duration{0, lateSYNs} {
			time.Sleep(wait)
			frames = append(frames, waiting(syns)...)
			for _, frame := range frames {
				copy(frame[offloadHeader:], slices.Concat(holder, l.HardwareAddr))
				if _, failed := unix.Write(syns, frame); failed != nil {
					err = fmt.Errorf("forward a SYN to %s: %w", holder, failed)
				}
			}
		}
		return err
	}, nil
}

// waiting returns the frames in a socket's buffer.
func waiting(fd int) (frames [][]byte) {
	for len(frames) < maxSYNs {
		frame := make([]byte, maxFrame)
		size, err := unix.Read(fd, frame)
		if err != nil {
			break
		}
		frames = append(frames, frame[:size])
	}
	return frames
}

// openSYNs returns a packet socket that receives whole frames, and only after it has its filter.
func (l Link) openSYNs() (int, error) {
	fd, err := unix.Socket(linux.AF_PACKET, unix.SOCK_RAW|linux.SOCK_CLOEXEC|linux.SOCK_NONBLOCK, 0)
	if err != nil {
		return -1, err
	}
	protocol := networkOrder(linux.ETH_P_IPV6)
	if l.Address.Is4() {
		protocol = networkOrder(linux.ETH_P_IP)
	}
	if err := errors.Join(
		linux.AttachFilter(fd, synFilter(l.Address)),
		unix.SetsockoptInt(fd, linux.SOL_PACKET, linux.PACKET_VNET_HDR, 1),
		unix.Bind(fd, &linux.SockaddrLinklayer{Protocol: protocol, Ifindex: l.Index}),
	); err != nil {
		return -1, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

// synFilter returns a BPF program that accepts SYNs for addr, if their IP header has no options.
func synFilter(addr netip.Addr) (program []linux.SockFilter) {
	const loadWord, and, skipIfEqual, keep = 0x20, 0x54, 0x15, 0x06
	want := func(offset int, mask, value uint32) {
		program = append(program, []linux.SockFilter{
			{Code: loadWord, K: uint32(ethernetHeader + offset)}, {Code: and, K: mask}, {Code: skipIfEqual, K: value, Jt: 1}, {Code: keep, K: 0},
		}...)
	}
	tcp, to := 40, addr.AsSlice() // the IP header ends with the destination
	if addr.Is4() {
		tcp = 20
		want(0, 0xff<<24, 0x45<<24)
		want(8, 0xff<<16, unix.IPPROTO_TCP<<16)
	} else {
		want(4, 0xff<<8, unix.IPPROTO_TCP<<8)
	}
	for i := 0; i < len(to); i += 4 {
		want(tcp-len(to)+i, 0xffffffff, binary.BigEndian.Uint32(to[i:]))
	}
	const syn, synAckRstFin = 0x02, 0x17
	want(tcp+12, synAckRstFin<<16, syn<<16)
	return append(program, linux.SockFilter{Code: keep, K: maxFrame})
}
