package bootstrap

import (
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// The API server's sandbox lets it use the paths that extraArgs names, and opens nothing otherwise.
func TestTheSandboxHasThePathsOfFlags(t *testing.T) {
	for _, c := range []struct{ flag, value, has, lacks string }{
		{"audit-log-path", "/var/log/kubernetes/audit.log", "ReadWritePaths=-/var/log/hactl -/var/log/kubernetes\n", "ProtectHome=read-only"},
		{"audit-log-path", "-", "ReadWritePaths=-/var/log/hactl\n", "ProtectHome=read-only"},
		{"audit-policy-file", "/root/policy.yaml", "ProtectHome=read-only", "ProtectHome=yes"},
		{"tls-sni-cert-key", "/etc/a.crt,/var/tmp/a.key", "ProtectHome=yes", "PrivateTmp"},
	} {
		cluster := config.Default()
		cluster.Name, cluster.Masters = "prod", []config.Master{{Name: "m1", Address: "192.0.2.21"}}
		cluster.APIServer.ExtraArgs = map[string]string{c.flag: c.value}
		files, err := RenderUnits(cluster, "m1", layout.Layout{}, master.Binaries{Hactl: "/usr/bin/hactl", Podmaster: "/usr/bin/podmaster"}, systemd.Options{Version: 252})
		if err != nil {
			t.Fatal(err)
		}
		text := string(files[slices.IndexFunc(files, func(f units.File) bool { return f.Name == apiServerUnit })].Text)
		if !strings.Contains(text, c.has) || strings.Contains(text, c.lacks) {
			t.Errorf("%+v:\n%s", c, text)
		}
	}
}
