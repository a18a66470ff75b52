package converge

import (
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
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

// An upgrade of Kubernetes renders the API server's flags from cluster.yaml, which may be newer than the units.
func TestAnAPIServerIsNotRestartedWithoutItsProxy(t *testing.T) {
	for _, c := range []struct{ have, added []string }{{nil, egressUnits}, {egressUnits, nil}} {
		sd := &fakeHost{have: c.have}
		r := duringBootstrap(t, sd, 1)
		r.Cluster.APIServer.Egress.Mode = config.EgressTunnel
		must.Do(t, r.renderAPIServer(t.Context(), []string{apiServerUnit}))
		want := append(slices.Clone(c.added), apiServerUnit)
		if !slices.Equal(r.order, want) || len(sd.installed) != len(want) || !slices.Equal(sd.enabled, c.added) {
			t.Errorf("with %v: restarted %v, installed %v, enabled %v", c.have, r.order, sd.installed, sd.enabled)
		}
	}
}
