package worker

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/must"
)

func (w *world) Installed(name string) ([]byte, error) { return w.units[name], nil }

func (w *world) Render(_ context.Context, p units.Plan) ([]units.File, error) {
	return systemd.RenderPlan(p, systemd.Options{})
}

func TestTheTunnelFollowsTheMasters(t *testing.T) {
	w := newWorld(t)
	w.quick()
	l := w.cfg.Layout
	want := func(when, settings string) {
		t.Helper()
		text, _ := os.ReadFile(l.TunnelFile())
		if on := settings != ""; string(text) != settings || w.active[tunnelUnit].IsZero() == on || (w.units[tunnelUnit] != nil) != on {
			t.Fatalf("%s: settings %q, calls %v", when, text, w.calls)
		}
	}
	must.Do(w.T, w.join())
	want("not wanted", "")

	w.data[joining.KeyTunnel] = `{"masters":["127.0.0.1:8132"]}`
	if !lacksTunnel(w.data, w) {
		t.Error("the timer would not install it")
	}
	must.Do(w.T, w.join())
	want("wanted", w.data[joining.KeyTunnel])
	if unit := string(w.units[tunnelUnit]); !strings.Contains(unit, " -/var/lib/kubelet/pods ") || strings.Contains(unit, "-/var/lib/kubelet ") {
		t.Errorf("it must see the kubelet's certificate, but not the pods' Secrets:\n%s", unit)
	}

	w.data[joining.KeyTunnel] = `{"masters":["127.0.0.2:8132"]}`
	must.Get(Fetch(t.Context(), l, w, false))(w.T)
	want("another master", w.data[joining.KeyTunnel])
	if must.Do(w.T, w.join()); slices.Contains(w.calls, "stop "+tunnelUnit) {
		t.Error("it was restarted without need")
	}

	delete(w.data, joining.KeyTunnel)
	must.Do(w.T, w.join())
	want("no longer wanted", "")
}

func TestThePodsUnitFollowsTheSettings(t *testing.T) {
	w := newWhole(t)
	want := func(when string, on bool) {
		t.Helper()
		if w.active[podsUnit].IsZero() == on || (w.units[podsUnit] != nil) != on {
			t.Fatalf("%s: calls %v", when, w.calls)
		}
	}
	must.Do(w.T, w.join())
	want("not wanted", false)
	w.cfg.Ticket = nil
	for _, service := range []netip.AddrPort{netip.MustParseAddrPort("10.96.0.1:443"), {}, netip.MustParseAddrPort("10.96.0.1:443")} {
		w.settings.Service, w.settings.Pods = service, w.settings.Ranges
		if w.publish(); !w.rejoins() {
			t.Errorf("the timer does not apply %v", service)
		}
		must.Do(w.T, w.join())
		want("changed", service.IsValid())
	}
	if w.rejoins() {
		t.Error("the timer applies them again")
	}
	unit := string(w.units[podsUnit])
	if !strings.Contains(unit, "--from 10.244.0.0/16") || !strings.Contains(unit, "RestrictNamespaces=net") || strings.Contains(unit, "PrivateUsers") {
		t.Errorf("it could not work:\n%s", unit)
	}
	for _, broken := range []bool{true, false} {
		if must.Do(w.T, w.Start(t.Context(), podsUnit)); broken {
			must.Do(w.T, w.Stop(t.Context(), podsUnit))
		}
		w.rejoins()
		r := must.Get(Read(w.cfg.Layout))(w.T)
		s := Check(t.Context(), w.cfg.Layout, r, w)
		w.mu.Lock()
		node := fmt.Sprint(w.nodes[r.Node])
		w.mu.Unlock()
		if strings.Contains(fmt.Sprint(s.Reasons), status.CodePodAccess) != broken || strings.Contains(node, joining.PodAccessLabel) != broken {
			t.Errorf("broken: %v; status %v, node %s", broken, s.Reasons, node)
		}
	}
	must.Get(Leave(t.Context(), w.cfg))(w.T)
	want("left", false)
}
