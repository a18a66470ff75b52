package adopt

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
	"github.com/hactl/hactl/internal/ops/steps"
)

// kubeadms returns the session of the first of three masters, whose API server had these flags.
func kubeadms(address string, flags ...string) *session {
	s := &session{Runner: steps.NewRunner(nil, nil), cluster: config.Default(), self: config.Master{Name: "m1", Address: address}}
	s.cluster.Masters = []config.Master{s.self, {Name: "m2", Address: "192.0.2.2"}, {Name: "m3", Address: "192.0.2.3"}}
	argv := append([]string{plan.APIServer}, flags...)
	s.cluster.FrontDoor.AllAddresses = plan.ListensEverywhere(argv)
	s.before = &before{Pods: map[string]staticPod{plan.APIServer: {Argv: argv}}}
	return s
}

func TestEveryAddressOfTheAPIIsDiverted(t *testing.T) {
	s := kubeadms("192.0.2.1")
	s.cluster.FrontDoor.Host, s.cluster.FrontDoor.SANs = "192.0.2.9", []string{"api.example.test", "2001:db8::1", "2001:db8::2"}
	local := []netip.Addr{loopback4, loopback6, netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("10.96.0.10")}
	got := map[string]string{}
	for from, to := range s.diversions(local) {
		got[from.String()] = to.String()
	}
	want := map[string]string{
		"192.0.2.1:6443": "192.0.2.1:6444", "192.0.2.9:6443": "192.0.2.1:6444",
		"127.0.0.1:6443": "127.0.0.1:6444", "[::1]:6443": "[::1]:6444", "[2001:db8::1]:6443": "[2001:db8::1]:6444",
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// Nothing could tell when it is ready.
func TestAnAPIServerWithOneAddressIsNotDiverted(t *testing.T) {
	if got := kubeadms("192.0.2.1", "--bind-address=192.0.2.1").diversions([]netip.Addr{loopback4}); got != nil {
		t.Error(got)
	}
}
