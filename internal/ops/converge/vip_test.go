package converge

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/must"
)

func TestVIPUnits(t *testing.T) {
	c := config.Default()
	c.Name, c.Masters, c.FrontDoor.VIP = "prod", []config.Master{{Name: "m1", Address: "10.0.0.1"}}, "10.0.0.10,fd00::10"
	files := must.Get(RenderUnits(c, "m1", layout.Layout{}, master.Binaries{Hactl: "/usr/bin/hactl", Podmaster: "/usr/bin/podmaster"}, systemd.Options{}))(t)
	unit, socket := string(units.ByName(files)[vipUnit]), string(units.ByName(files)[Socket])
	must.Contain(t, unit, "CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW CAP_DAC_OVERRIDE\n", "AF_PACKET", "hactl-lb.service", "-/etc/kubernetes/pki/ca.key")
	if strings.Contains(unit, "PrivateUsers") || !strings.Contains(unit, "StandardInput=file:/etc/kubernetes/pki/hactl/podmaster.pem\n") {
		t.Errorf("its capabilities would not count on the host, or it cannot see its key:\n%s", unit)
	}
	if !strings.Contains(socket, "=10.0.0.10:6443\n") || !strings.Contains(socket, "=[fd00::10]:6443\n") {
		t.Errorf("the balancer does not listen at both addresses:\n%s", socket)
	}
	if stopRank(vipUnit) > stopRank(Socket) {
		t.Error("the balancer stops before the address has moved")
	}
}

// vipHost is a systemd on which hactl-vip says status until it is restarted. The restart of a holder ends
// only once that of the API server has begun.
type vipHost struct {
	fakeHost
	mu       sync.Mutex
	status   string
	stopping chan struct{}
}

func (h *vipHost) State(ctx context.Context, name string) (units.State, error) {
	s, err := h.fakeHost.State(ctx, name)
	s.Status = h.status
	return s, err
}

func (h *vipHost) Restart(ctx context.Context, name string, force bool) error {
	if name == vipUnit && h.status != "stands by" {
		<-h.stopping
		h.status = "stands by"
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if name == apiServerUnit {
		close(h.stopping)
	}
	return h.fakeHost.Restart(ctx, name, force)
}

func TestAHolderRestartsWithItsAPIServer(t *testing.T) {
	const balancer = "hactl-lb.service"
	for status, want := range map[string]string{
		"holding, token 7": "turn of kube-apiserver, restart kube-apiserver, restart hactl-vip, reload hactl-lb",
		"stands by":        "reload hactl-lb, turn of hactl-vip, restart hactl-vip",
	} {
		synctest.Test(t, func(t *testing.T) {
			sd := &vipHost{status: status, stopping: make(chan struct{})}
			r := duringBootstrap(t, sd, 3)
			r.Cluster.FrontDoor.VIP = "10.0.0.10"
			r.takeTurn = func(_ context.Context, unit string) (func(), error) {
				sd.calls = append(sd.calls, "turn of "+unit)
				return func() {}, nil
			}
			r.order = []string{apiServerUnit, balancer, vipUnit}
			r.Journal.Restart, r.Journal.InPlace = []string{balancer, vipUnit}, []string{balancer} // as in an upgrade
			must.Get(r.start(t.Context()))(t)
			if got := strings.ReplaceAll(strings.Join(sd.calls, ", "), ".service", ""); got != want+", start "+Target {
				t.Errorf("%s: %s, want\n%s", status, got, want)
			}
		})
	}
}
