package link

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Tickle ends connections to server that clients had with another machine. It sends each client an ACK with wrong
// numbers. The client answers with the right ones (RFC 9293, 3.10.7.4), and this machine's kernel, which does not know the
// connection, resets it. A connection that the kernel knows goes on. Tickle needs CAP_NET_RAW, and fails unless
// this machine has server's address.
func Tickle(server netip.AddrPort, clients []netip.AddrPort) error {
	conn, err := net.ListenIP("ip:6", &net.IPAddr{IP: server.Addr().AsSlice()})
	if err != nil {
		return fmt.Errorf("open a raw socket: %w", err)
	}
	defer conn.Close()
	err = conn.SetWriteDeadline(time.Now().Add(Pause / 2)) // packets to absent neighbours can fill the socket
	for _, client := range clients {
		if _, failed := conn.WriteToIP(ack(server, client), &net.IPAddr{IP: client.Addr().AsSlice()}); err == nil {
			err = failed
		}
	}
	return err
}

// ack returns a TCP header with the flag ACK, and zeros for both sequence numbers.
func ack(from, to netip.AddrPort) []byte {
	const size, flagACK, window = 20, 0x10, 1024
	h := make([]byte, size)
	binary.BigEndian.PutUint16(h, from.Port())
	binary.BigEndian.PutUint16(h[2:], to.Port())
	h[12], h[13] = size/4<<4, flagACK
	binary.BigEndian.PutUint16(h[14:], window)
	// The pseudo-headers of IPv4 and IPv6 have the same fields.
	binary.BigEndian.PutUint16(h[16:], checksum(slices.Concat(from.Addr().AsSlice(), to.Addr().AsSlice(), []byte{0, unix.IPPROTO_TCP, 0, size}, h)))
	return h
}

// checksum is that of RFC 1071, for an even number of bytes.
func checksum(p []byte) uint16 {
	var sum uint32
	for word := range slices.Chunk(p, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}
