package link

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
)

const macBytes = 6

// ARP for Ethernet and IPv4 (RFC 826).
const (
	arpHead              = "\x00\x01\x08\x00\x06\x04"
	arpRequest, arpReply = 1, 2
)

var noMAC = make(net.HardwareAddr, macBytes)

func arp(operation byte, senderMAC net.HardwareAddr, sender netip.Addr, targetMAC net.HardwareAddr, target netip.Addr) []byte {
	return slices.Concat([]byte(arpHead), []byte{0, operation}, []byte(senderMAC), sender.AsSlice(), []byte(targetMAC), target.AsSlice())
}

// Neighbour discovery (RFC 4861): two messages, a flag, and two options.
const (
	solicitation, advertisement = 135, 136
	override                    = 0x20
	sourceMAC, targetMAC        = 1, 2
)

// ndp returns a message without its checksum, which the kernel adds.
func ndp(kind, flags byte, target netip.Addr, option byte, mac net.HardwareAddr) []byte {
	return slices.Concat([]byte{kind, 0, 0, 0, flags, 0, 0, 0}, target.AsSlice(), []byte{option, 1}, []byte(mac))
}

// solicitedNode is the multicast group of the machines that may have addr.
func solicitedNode(addr netip.Addr) netip.Addr {
	a := addr.As16()
	return netip.AddrFrom16([16]byte{0: 0xff, 1: 2, 11: 1, 12: 0xff, 13: a[13], 14: a[14], 15: a[15]})
}

// claimant returns the machine that says in packet that it has addr, or nil.
func claimant(packet []byte, addr netip.Addr) net.HardwareAddr {
	if addr.Is4() {
		if len(packet) < 28 || string(packet[:6]) != arpHead || !bytes.Equal(packet[14:18], addr.AsSlice()) {
			return nil
		}
		return packet[8:14]
	}
	if len(packet) < 24 || packet[0] != advertisement || !bytes.Equal(packet[8:24], addr.AsSlice()) {
		return nil
	}
	for options := packet[24:]; len(options) >= 8 && options[1] > 0; options = options[min(8*int(options[1]), len(options)):] {
		if options[0] == targetMAC {
			return options[2:8]
		}
	}
	return nil
}
