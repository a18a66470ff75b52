package worker

import (
	"context"
	"net/netip"
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/must"
)

var _ enablingHost = (*systemd.Manager)(nil)

// reloadCounter counts how often an installation would make systemd reload.
type reloadCounter struct {
	units.Host
	reloads int
	enabled []string
}

func (h *reloadCounter) Install(ctx context.Context, files map[string][]byte) error {
	return h.InstallEnabled(ctx, files)
}

func (h *reloadCounter) InstallEnabled(ctx context.Context, files map[string][]byte, enable ...string) error {
	h.reloads++
	h.enabled = append(h.enabled, enable...)
	return h.Host.Install(ctx, files)
}

func TestAJoinReloadsSystemdOnceForEachService(t *testing.T) {
	w := newWhole(t)
	w.settings.Service, w.settings.Pods = netip.MustParseAddrPort("10.96.0.1:443"), w.settings.Ranges
	w.publish()
	host := &reloadCounter{Host: w.cfg.Host}
	w.cfg.Host = host
	must.Do(w.T, w.join())
	want := []string{"hactl-lb.socket", "hactl-lb.service", "hactl-config.timer", podsUnit, kubeletUnit}
	if host.reloads != 4 || !slices.Equal(host.enabled, want) {
		t.Errorf("%d reloads enabled %v, want 4 for %v", host.reloads, host.enabled, want)
	}
}
