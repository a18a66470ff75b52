package link

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// misplaced returns a case that choose gets wrong if change alters what it is told.
func misplaced(change func([]net.Interface, []address)) string {
	interfaces := []net.Interface{{Index: 1, Name: "eth0", Flags: net.FlagRunning}, {Index: 2, Name: "eth1", Flags: net.FlagRunning}, {Index: 3, Name: "eth2"}}
	on := func(index int, prefix string, flags uint8) address {
		return address{netip.MustParsePrefix(prefix), index, flags}
	}
	v4, v6 := netip.MustParseAddr("10.0.0.10"), netip.MustParseAddr("fd00::10")
	own, vip, other := on(1, "10.0.0.11/24", unix.IFA_F_PERMANENT), on(1, "10.0.0.10/32", 0), on(2, "192.168.0.5/24", 0)
	for _, c := range []struct {
		place Place
		all   []address
		want  string
	}{
		{Place{Address: v4}, []address{on(2, "10.0.5.5/16", 0), own}, "eth0 false"},
		{Place{Address: v4}, []address{own, vip}, "eth0 true"},
		{Place{Address: v4}, []address{vip, own}, "eth0 false"},
		{Place{Address: v4}, []address{vip, other}, "no interface is in the subnet"},
		{Place{Address: v4}, []address{on(3, "10.0.0.11/24", 0)}, "eth2 is down"},
		{Place{Address: v4}, []address{own, on(1, "10.0.0.10/32", unix.IFA_F_PERMANENT)}, ErrConfigured.Error()},
		{Place{Address: v4}, []address{on(1, "10.0.0.10/24", 0)}, ErrConfigured.Error()},                                   // from DHCP
		{Place{Address: v4, Beside: own.Addr()}, []address{on(1, "10.0.0.10/32", unix.IFA_F_PERMANENT), own}, "eth0 true"}, // from a cloud's agent
		{Place{Address: v4, Beside: own.Addr()}, []address{own, on(2, "10.0.0.10/24", 0)}, ErrConfigured.Error()},
		{Place{Address: v4, Name: "eth1"}, []address{own, other}, "eth1 false"},
		{Place{Address: netip.MustParseAddr("10.0.0.255")}, []address{own}, "the broadcast address of 10.0.0.0/24"},
		{Place{Address: netip.MustParseAddr("10.0.0.255")}, []address{on(1, "10.0.0.11/23", 0)}, "eth0 false"},
		{Place{Address: netip.MustParseAddr("10.0.0.255")}, []address{on(1, "10.0.0.254/31", 0)}, "eth0 false"},
		{Place{Address: v4, Name: "eth9"}, []address{own}, "no interface eth9"},
		{Place{Address: v4, Beside: other.Addr()}, []address{own, other}, "eth1 false"},
		{Place{Address: v6}, []address{on(1, "fd00::10/128", 0), on(1, "fd00::11/64", 0)}, "eth0 true"},
		{Place{Address: v6}, []address{on(1, "fd00::11/64", unix.IFA_F_TENTATIVE)}, "no address of its own"},
		{Place{Address: v6, Name: "eth0"}, []address{own, on(1, "fe80::1/64", 0)}, "no address of its own"},
	} {
		change(interfaces, c.all)
		l, err := c.place.choose(interfaces, c.all)
		if got := fmt.Sprintln(l.Name, l.Has, err); !strings.Contains(got, c.want) {
			return fmt.Sprintf("%+v among %v: got %q, want %q", c.place, c.all, got, c.want)
		}
	}
	return ""
}

func TestChooseMutants(t *testing.T) {
	if wrong := misplaced(func([]net.Interface, []address) {}); wrong != "" {
		t.Error(wrong)
	}
	without := func(flag uint8) func([]net.Interface, []address) {
		return func(_ []net.Interface, all []address) {
			for i := range all {
				all[i].flags &^= flag
			}
		}
	}
	for name, change := range map[string]func([]net.Interface, []address){
		"keepalived's address is ours":        without(unix.IFA_F_PERMANENT),
		"a tentative address can be a source": without(unix.IFA_F_TENTATIVE),
		"an interface that is down will do":   func(is []net.Interface, _ []address) { is[2].Flags = net.FlagRunning },
		"it may be the first address": func(_ []net.Interface, all []address) {
			slices.SortStableFunc(all, func(a, b address) int { return a.Bits() - b.Bits() })
		},
	} {
		if misplaced(change) == "" {
			t.Errorf("not caught: %s", name)
		}
	}
}

// Three masters start together. The two slower ones are still asking when the first takes the address.
func TestTheFirstHolderSendsAtMostFourPacketsInASecond(t *testing.T) {
	var sent []time.Duration
	var now time.Duration
	for _, wait := range listenTimes(netip.MustParseAddr("10.0.0.10")) {
		sent, now = append(sent, now), now+wait
	}
	sent = append(sent, now, now, now, now) // two announcements, and two answers
	for i, fifth := range sent[4:] {
		if fifth-sent[i] < time.Second {
			t.Errorf("five of these packets fall into one second: %v", sent)
		}
	}
}

func FuzzClaimant(f *testing.F) {
	mac, v4, v6 := net.HardwareAddr{2, 0, 0, 0, 0, 7}, netip.MustParseAddr("10.0.0.10"), netip.MustParseAddr("fd00::10")
	f.Add(arp(arpReply, mac, v4, mac, v4))
	f.Add(arp(arpRequest, mac, netip.IPv4Unspecified(), noMAC, v4))
	f.Add(ndp(advertisement, override, v6, targetMAC, mac))
	f.Add(append(ndp(advertisement, 0, v6, sourceMAC, mac), 9, 255, 0, 0, 0, 0, 0, 0))
	f.Fuzz(func(t *testing.T, packet []byte) {
		for _, addr := range []netip.Addr{v4, v6} {
			if by := claimant(packet, addr); by != nil && (len(by) != macBytes || !bytes.Contains(packet, addr.AsSlice())) {
				t.Errorf("%s claims %s in %x", by, addr, packet)
			}
		}
	})
}
