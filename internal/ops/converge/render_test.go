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
		must.Do(t, errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)))
		files := must.Get(RenderUnits(cluster, "m1", l, master.Binaries{Hactl: "/usr/bin/hactl", Podmaster: "/usr/bin/podmaster"}, systemd.Options{SELinux: true}))(t)
		for _, unit := range []string{apiServerUnit, vipUnit, "hactl-etcd.service"} {
			if empty := strings.Contains(string(units.ByName(files)[unit]), "TemporaryFileSystem=/run:ro"); empty == (unit == c.open) {
				t.Errorf("%s: %s has an empty /run: %v", name, unit, empty)
			}
		}
	}
}

// A machine that was off until its certificates had expired issues them again before it starts
// etcd, the first of its programs. It needs no other master for that.
func TestCertificatesComeBeforeEtcd(t *testing.T) {
	for name, text := range render(t, nil) {
		text = strings.ReplaceAll(text, "ExecStartPre=-+/bin/mkdir", "")
		at := strings.Index(text, "\nExecStartPre=-+")
		if (at >= 0) != (name == "hactl-etcd.service") {
			t.Errorf("%s: a command before its start: %v", name, at >= 0)
		}
		if at < 0 {
			continue
		}
		command, _, _ := strings.Cut(text[at+1:], "\n")
		if !strings.Contains(command, "/hactl cert renew --due --name m") || at > strings.Index(text, "\nExecStart=") {
			t.Errorf("%s: %s", name, command)
		}
	}
}

func TestAWorkersBalancer(t *testing.T) {
	c := config.Default()
	c.Name = "prod"
	c.Masters = []config.Master{{Name: "m1", Address: "10.245.1.11"}}
	files := must.Get(RenderWorker(c, layout.Layout{}, master.Binaries{Hactl: "/opt/hactl/bin/hactl"}, ":6443", systemd.Options{Version: 252}))(t)
	if len(files) != 2 || files[0].Name != "hactl-lb.socket" || files[1].Name != "hactl-lb.service" {
		t.Fatalf("files: %v", files)
	}
	for i, wants := range [][]string{
		{"ListenStream=6443\n", "WantedBy=sockets.target\n"},
		{
			"ExecStart=/opt/hactl/bin/hactl lb run --from-masters --listen :6443 --listen-metrics 127.0.0.1:9445\n",
			"Sockets=hactl-lb.socket\n", "Type=notify\n",
			"WantedBy=multi-user.target\n", // it has no hactl.target, which only masters have
		},
	} {
		for _, want := range wants {
			if !strings.Contains(string(files[i].Text), want) {
				t.Errorf("%s has no %q:\n%s", files[i].Name, want, files[i].Text)
			}
		}
	}
	if strings.Contains(string(files[1].Text), "--root") {
		t.Errorf("a machine's own paths need no --root:\n%s", files[1].Text)
	}
	if _, err := RenderWorker(c, layout.Layout{}, master.Binaries{Hactl: "/h"}, "nowhere", systemd.Options{Version: 252}); err == nil {
		t.Error("no error for an address that is none")
	}
}

func TestAnotherCopyOfASecretOnlyChangesItsReader(t *testing.T) {
	render := func(name string) []units.File {
		cluster, copies := config.Default(), layout.Layout{}.MastersCopies()
		cluster.Name, cluster.Masters = "prod", []config.Master{{Name: "m1", Address: "192.0.2.21"}}
		cluster.APIServer.TokenAuthFile, cluster.Etcd.Backup.S3.CredentialsFile = copies+"/tokens/"+name, copies+"/keys/"+name
		return must.Get(RenderUnits(cluster, "m1", layout.Layout{}, master.Binaries{Hactl: "/usr/bin/hactl", Podmaster: "/usr/bin/podmaster"}, systemd.Options{Version: 252}))(t)
	}
	before := render("old")
	for i, f := range render("new") {
		text, reads := string(f.Text), f.Name == apiServerUnit
		if changes := text != string(before[i].Text); changes != reads {
			t.Errorf("%s changes: %t", f.Name, changes)
		}
		hides := strings.Contains(text, "-"+layout.Layout{}.MastersCopies()+"/tokens")
		if isKnown := reads || f.Name == systemd.FileName(master.Etcd); isKnown && hides == reads {
			t.Errorf("%s hides the tokens: %t", f.Name, hides)
		}
	}
}
