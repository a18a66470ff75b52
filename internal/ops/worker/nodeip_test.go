package worker

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestChooseNodeIPs(t *testing.T) {
	var own []ownAddress
	for _, text := range []string{
		"192.0.2.5/24 eth0", "10.0.0.21/24 eth1", "fe80::1/64 eth1", "fd00::10/128 eth1", "fd00::abcd/64 eth1 temporary", "fd00::21/64 eth1",
	} {
		f := strings.Fields(text)
		own = append(own, ownAddress{netip.MustParsePrefix(f[0]), f[1], len(f) > 2})
	}
	four, six := netip.MustParsePrefix("10.244.0.0/16"), netip.MustParsePrefix("fd10::/56")
	for _, c := range []struct {
		given  string
		ranges []netip.Prefix
		want   string
	}{
		{"10.0.0.21", []netip.Prefix{four}, "[10.0.0.21] eth1"},
		{"10.0.0.21", []netip.Prefix{four, six}, "[10.0.0.21 fd00::21] eth1"},
		{"10.0.0.21", []netip.Prefix{six, four}, "[fd00::21 10.0.0.21] eth1"},
		{"fd00::21", []netip.Prefix{four}, "[10.0.0.21] eth1"},
		{"192.0.2.5,fd00::10", []netip.Prefix{four, six}, "[192.0.2.5 fd00::10] eth0"},
		{"192.0.2.5", []netip.Prefix{six}, "[192.0.2.5] eth0"},
		{"192.0.2.5", []netip.Prefix{four, six}, "eth0, which has 192.0.2.5, has no address of the other family"},
		{"10.0.0.22", []netip.Prefix{four}, "10.0.0.22 is not an address of this machine"},
	} {
		given := must.Get(parseNodeIPs(c.given))(t)
		chosen, iface, err := chooseNodeIPs(own, given, c.ranges)
		if got := fmt.Sprint(chosen, " ", iface, " ", err); !strings.Contains(got, c.want) {
			t.Errorf("%s for %v: %s, want %s", c.given, c.ranges, got, c.want)
		}
	}
}

func TestBadNodeIPsAreRefused(t *testing.T) {
	for _, text := range []string{"", "w1", "0.0.0.0", "127.0.0.1", "fe80::1", "fd00::1%eth0", "10.0.0.1,10.0.0.2", "10.0.0.1,", "10.0.0.1 --x", "10.0.0.1,fd00::1,fd00::2"} {
		if a, err := parseNodeIPs(text); err == nil {
			t.Errorf("%q: %v", text, a)
		}
	}
}

func TestTransients(t *testing.T) {
	got := transients("fd000000000000000000000000000021 02 40 00 80 eth1\nfd00000000000000000000000000abcd 02 40 00 01 eth1\nnonsense\n")
	if fmt.Sprint(got) != "[fd00::abcd]" {
		t.Error(got)
	}
}
