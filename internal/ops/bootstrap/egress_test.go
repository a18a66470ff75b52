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

func TestEgressUnits(t *testing.T) {
	c := config.Default()
	c.Name, c.Masters = "prod", []config.Master{{Name: "m1", Address: "10.0.0.1"}}
	render := func() map[string][]byte {
		t.Helper()
		files, err := RenderUnits(c, "m1", layout.Layout{}, master.Binaries{Hactl: "/usr/bin/hactl", Podmaster: "/usr/bin/podmaster"}, systemd.Options{})
		if err != nil {
			t.Fatal(err)
		}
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
