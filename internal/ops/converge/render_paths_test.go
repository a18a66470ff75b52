package converge

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/must"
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
		files := must.Get(RenderUnits(cluster, "m1", layout.Layout{}, master.Binaries{Hactl: "/usr/bin/hactl", Podmaster: "/usr/bin/podmaster"}, systemd.Options{Version: 252}))(t)
		text := string(files[slices.IndexFunc(files, func(f units.File) bool { return f.Name == apiServerUnit })].Text)
		if !strings.Contains(text, c.has) || strings.Contains(text, c.lacks) {
			t.Errorf("%+v:\n%s", c, text)
		}
	}
}

// SELinux empties a unit's /run, unless the unit needs a socket there that another program creates: an API
// server without its KMS plugin reads no Secret, and a hook may talk to a routing daemon.
func TestSELinuxLeavesPluginsTheirSockets(t *testing.T) {
	for name, c := range map[string]struct {
		endpoint string
		ownFile  bool
		hooks    []string
		open     string
	}{
		"hactl's file":     {endpoint: "unix:///run/kms.sock", open: apiServerUnit},
		"the user's file":  {endpoint: "unix:///var/run/kmsplugin/socket.sock", ownFile: true, open: apiServerUnit},
		"outside /run":     {endpoint: "unix:///var/lib/kms/kms.sock"},
		"hooks of the VIP": {hooks: []string{"/usr/sbin/birdc", "enable", "vip"}, open: vipUnit},
	} {
		l, cluster := layout.Layout{Root: t.TempDir()}, config.Default()
		cluster.Name, cluster.Masters = "prod", []config.Master{{Name: "m1", Address: "192.0.2.21"}}
		cluster.FrontDoor.VIP, cluster.FrontDoor.VIPHooks.Take = "192.0.2.20", c.hooks
		file := kube.EncryptionFile(l)
		if c.ownFile {
			file = l.Under("own.yaml")
			cluster.APIServer.ExtraArgs = map[string]string{"encryption-provider-config": file}
		}
		text := "resources: [{resources: [configmaps], providers: [identity: {}]}, {resources: [secrets], providers: [identity: {}, kms: {endpoint: '" + c.endpoint + "'}]}]"
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		files := must.Get(RenderUnits(cluster, "m1", l, master.Binaries{Hactl: "/usr/bin/hactl", Podmaster: "/usr/bin/podmaster"}, systemd.Options{SELinux: true}))(t)
		for _, unit := range []string{apiServerUnit, vipUnit, "hactl-etcd.service"} {
			if empty := strings.Contains(string(units.ByName(files)[unit]), "TemporaryFileSystem=/run:ro"); empty == (unit == c.open) {
				t.Errorf("%s: %s has an empty /run: %v", name, unit, empty)
			}
		}
	}
}
