package local

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
)

const m1 = "m1"

func TestLocate(t *testing.T) {
	mine := netip.MustParseAddr("10.0.0.4")
	local := func(a netip.Addr) bool { return a == mine }
	member := func(answersAt, known string) etcdadmin.MemberStatus {
		m := etcdadmin.MemberStatus{Name: m1, IDText: "a", PeerURLs: []string{"https://" + known + ":2380"}}
		if answersAt != "" {
			m.Reachable, m.Endpoint = true, "https://"+answersAt+":2379"
		}
		return m
	}
	for _, c := range []struct {
		what    string
		m       etcdadmin.MemberStatus
		address string // in the configuration
		want    Location
	}{
		{"it runs here", member("10.0.0.4", "10.0.0.4"), "10.0.0.4", Here},
		{"it is stopped", member("", "10.0.0.4"), "10.0.0.4", Here},
		{"it is stopped, and the configuration does not name it", member("", "10.0.0.4"), "", Here},
		{"its address changed, and the others do not know", member("", "10.0.0.1"), "10.0.0.4", Here},
		{"a copy, and the original runs", member("10.0.0.1", "10.0.0.1"), "10.0.0.1", Elsewhere},
		{"a copy that the configuration takes for the original", member("10.0.0.1", "10.0.0.1"), "10.0.0.4", Elsewhere},
		{"a copy, and the original is off; or a new address that no file names", member("", "10.0.0.1"), "10.0.0.1", Nowhere},
	} {
		if got := locate(c.m, c.address, local); got != c.want {
			t.Errorf("%s: %d, want %d", c.what, got, c.want)
		}
	}
}

func TestOwnAddressesAreLocal(t *testing.T) {
	own, err := Addresses()
	if err != nil || !slices.Contains(own, netip.MustParseAddr("127.0.0.1")) {
		t.Fatalf("%v, %v", own, err)
	}
	for address, want := range map[string]Location{"127.9.9.9": Here, "192.0.2.1": Elsewhere} {
		m := etcdadmin.MemberStatus{Name: m1, Reachable: true, Endpoint: "https://" + address + ":2379"}
		if at, err := CheckOriginal(config.Default(), m, nil); at != want || (err == nil) != (want == Here) {
			t.Errorf("%s: %d, %v", address, at, err)
		}
	}
}
