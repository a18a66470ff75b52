package converge

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/must"
)

func TestEgressUnits(t *testing.T) {
	c := config.Default()
	c.Name, c.Masters = "prod", []config.Master{{Name: "m1", Address: "10.0.0.1"}}
	render := func() map[string][]byte {
		t.Helper()
		files := must.Get(RenderUnits(c, "m1", layout.Layout{}, master.Binaries{Hactl: "/usr/bin/hactl", Podmaster: "/usr/bin/podmaster"}, systemd.Options{}))(t)
		return units.ByName(files)
	}
	for name, text := range render() {
		if strings.Contains(name+string(text), "egress") {
			t.Errorf("without tunnels, %s:\n%s", name, text)
		}
	}
	c.APIServer.Egress.Mode = config.EgressTunnel
	files := render()
	for name, want := range map[string]string{
		"kube-apiserver.service": "--egress-selector-config-file=",
		"hactl-egress.socket":    "ListenStream=/run/hactl/egress.sock\nSocketMode=0600\n",
		"hactl-egress.service":   "-/etc/kubernetes/pki/ca.key",
	} {
		if !strings.Contains(string(files[name]), want) {
			t.Errorf("%s lacks %q:\n%s", name, want, files[name])
		}
	}
	if strings.Contains(string(files["hactl-egress.service"]), "apiserver.key") {
		t.Error("the proxy cannot see its key")
	}
}

type enabler struct {
	installer
	have, enabled []string
}

func (e *enabler) Rendered() ([]string, error) { return e.have, nil }

func (e *enabler) Enable(_ context.Context, names ...string) error {
	e.enabled = append(e.enabled, names...)
	return nil
}

// An upgrade of Kubernetes renders the API server's flags from cluster.yaml, which may be newer than the units.
func TestAnAPIServerIsNotRestartedWithoutItsProxy(t *testing.T) {
	for _, c := range []struct{ have, added []string }{{nil, egressUnits}, {egressUnits, nil}} {
		l := layout.Layout{Root: t.TempDir()}
		if err := l.MkdirAll(); err != nil {
			t.Fatal(err)
		}
		sd := &enabler{have: c.have}
		r := New(Config{Layout: l, Host: sd, Hactl: "/usr/bin/hactl", Podmaster: "/usr/bin/podmaster"})
		r.Cluster = config.Default()
		r.Cluster.Name, r.Cluster.Masters = "prod", []config.Master{{Name: m1, Address: "127.0.9.1"}}
		r.Cluster.APIServer.Egress.Mode, r.Self = config.EgressTunnel, r.Cluster.Masters[0]
		r.Journal, _ = open(t, l, journal.CommandBootstrap)
		if err := r.renderAPIServer(t.Context(), []string{apiServerUnit}); err != nil {
			t.Fatal(err)
		}
		r.Journal.Close()
		want := append(slices.Clone(c.added), apiServerUnit)
		if !slices.Equal(r.order, want) || len(sd.installed) != len(want) || !slices.Equal(sd.enabled, c.added) {
			t.Errorf("with %v: restarted %v, installed %v, enabled %v", c.have, r.order, sd.installed, sd.enabled)
		}
	}
}
