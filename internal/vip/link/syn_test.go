package link

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/net/bpf"

	"github.com/hactl/hactl/test/must"
)

func TestOnlySYNsForTheAddressAreKept(t *testing.T) {
	for _, c := range []struct {
		address, start string // of the IP header, before the addresses
		protocol       int    // its offset
	}{
		{"10.0.0.10", "\x45\x00\x00\x28\x00\x00\x40\x00\x40\x06\x00\x00", 9},
		{"fd00::10", "\x60\x00\x00\x00\x00\x14\x06\x40", 6},
	} {
		to := netip.MustParseAddr(c.address)
		var program []bpf.Instruction
		for _, i := range synFilter(to) {
			program = append(program, bpf.RawInstruction{Op: i.Code, Jt: i.Jt, K: i.K}.Disassemble())
		}
		vm, at := must.Get(bpf.NewVM(program))(t), len(c.start)+2*len(to.AsSlice())
		syn := slices.Concat([]byte(c.start), to.Next().AsSlice(), to.AsSlice(), ack(netip.AddrPortFrom(to.Next(), 1), netip.AddrPortFrom(to, 2)))
		syn[at+13] = 0x02
		for name, change := range map[string]struct {
			at   int
			to   byte
			kept bool
		}{
			"a SYN": {at + 13, 0x02, true}, "one with ECN": {at + 13, 0xc2, true},
			"a SYN-ACK": {at + 13, 0x12, false}, "data": {at + 13, 0x18, false}, "UDP": {c.protocol, 17, false},
			"another host": {at - 1, 9, false}, "another network": {at - to.BitLen()/8, 9, false},
		} {
			packet := bytes.Clone(syn)
			packet[change.at] = change.to
			if kept := must.Get(vm.Run(slices.Concat(make([]byte, ethernetHeader), packet)))(t) > 0; kept != change.kept {
				t.Errorf("%s: %s: kept %v", to, name, kept)
			}
		}
	}
}
