package bootstrap

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
)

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
		want    whereabouts
	}{
		{"it runs here", member("10.0.0.4", "10.0.0.4"), "10.0.0.4", here},
		{"it is stopped", member("", "10.0.0.4"), "10.0.0.4", here},
		{"it is stopped, and the configuration does not name it", member("", "10.0.0.4"), "", here},
		{"its address changed, and the others do not know", member("", "10.0.0.1"), "10.0.0.4", here},
		{"a copy, and the original runs", member("10.0.0.1", "10.0.0.1"), "10.0.0.1", elsewhere},
		{"a copy that the configuration takes for the original", member("10.0.0.1", "10.0.0.1"), "10.0.0.4", elsewhere},
		{"a copy, and the original is off; or a new address that no file names", member("", "10.0.0.1"), "10.0.0.1", nowhere},
	} {
		if got := locate(c.m, c.address, local); got != c.want {
			t.Errorf("%s: %d, want %d", c.what, got, c.want)
		}
	}
}

// copied is the machine of leaver with a copy of the first member's disk: the members run on
// other machines.
func copied(t *testing.T) (*recorder, Config) {
	t.Helper()
	_, sd, cfg := leaver(t)
	cfg.local = func(netip.Addr) bool { return false }
	return sd, cfg
}

// On a copy of a master's disk, no command changes that master.
func TestACopyDoesNotLeaveForTheOriginal(t *testing.T) {
	sd, cfg := copied(t)
	_, err := Leave(t.Context(), cfg)
	if exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "copy of the disk of master m1") {
		t.Errorf("leave: %v", err)
	}
	if len(sd.calls) > 0 {
		t.Errorf("and did %v", sd.calls)
	}
	l := &leaving{command: newCommand(cfg)}
	if err := l.identify(); err != nil {
		t.Fatal(err)
	}
	if _, ms, listed, err := l.removal(t.Context()); err != nil || !listed || len(ms) != 3 {
		t.Errorf("the members: %v, %v", ms, err)
	}
	// Bootstrap also refuses, whatever the configuration says; reset is allowed.
	r := newRun(cfg)
	r.cluster, r.self = l.cluster, l.self
	own, err := readLocalState(cfg.Layout, r.cluster)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.resume(t.Context(), own); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "copy") {
		t.Errorf("bootstrap: %v", err)
	}
	if err := os.MkdirAll(filepath.Join(cfg.Layout.EtcdData(), "member", "wal"), 0o700); err != nil {
		t.Fatal(err)
	}
	x := &resetting{newCommand(cfg)}
	if err := x.mayReset(t.Context(), false); err != nil {
		t.Errorf("reset of a copy: %v", err)
	}
	x.cfg.local = nil
	if err := x.mayReset(t.Context(), false); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("reset of the original: %v", err)
	}
}

func TestOwnAddressesAreLocal(t *testing.T) {
	r := newRun(Config{})
	r.cluster = config.Default()
	own, err := ownAddresses()
	if err != nil || !slices.Contains(own, netip.MustParseAddr("127.0.0.1")) {
		t.Fatalf("%v, %v", own, err)
	}
	for address, want := range map[string]whereabouts{"127.9.9.9": here, "192.0.2.1": elsewhere} {
		m := etcdadmin.MemberStatus{Name: m1, Reachable: true, Endpoint: "https://" + address + ":2379"}
		if at, err := r.checkOriginal(m); at != want || (err == nil) != (want == here) {
			t.Errorf("%s: %d, %v", address, at, err)
		}
	}
}
