package bootstrap

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

func TestVIPUnits(t *testing.T) {
	c := config.Default()
	c.Name, c.Masters, c.FrontDoor.VIP = "prod", []config.Master{{Name: "m1", Address: "10.0.0.1"}}, "10.0.0.10,fd00::10"
	files, err := RenderUnits(c, "m1", layout.Layout{}, master.Binaries{Hactl: "/usr/bin/hactl", Podmaster: "/usr/bin/podmaster"}, systemd.Options{})
	if err != nil {
		t.Fatal(err)
	}
	unit, socket := string(units.ByName(files)[vipUnit]), string(units.ByName(files)[Socket])
	for _, want := range []string{"CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW\n", "AF_PACKET", "hactl-lb.service", "-/etc/kubernetes/pki/ca.key"} {
		if !strings.Contains(unit, want) {
			t.Errorf("the unit lacks %q:\n%s", want, unit)
		}
	}
	if strings.Contains(unit, "PrivateUsers") || strings.Contains(unit, "healthcheck-client.key") {
		t.Errorf("its capabilities would not count on the host, or it cannot see its key:\n%s", unit)
	}
	if !strings.Contains(socket, "=10.0.0.10:6443\n") || !strings.Contains(socket, "=[fd00::10]:6443\n") {
		t.Errorf("the balancer does not listen at both addresses:\n%s", socket)
	}
	if stopRank(vipUnit) > stopRank(Socket) {
		t.Error("the balancer stops before the address has moved")
	}
}
