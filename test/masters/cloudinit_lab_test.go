//go:build lab

package masters

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

// onlyNoCloud makes cloud-init read a directory on the disk and nothing else: no metadata service, and no
// labelled device. It also keeps cloud-init from the network's settings, and from the machine's disks.
const onlyNoCloud = `datasource_list: [NoCloud, None]
datasource: {NoCloud: {fs_label: null}}
network: {config: disabled}
preserve_hostname: true
cloud_init_modules: [write-files]
cloud_config_modules: [runcmd]
cloud_final_modules: [scripts-user]
`

// Debian's cloud-init runs examples/cloud-init. No command that changes a machine is typed. The seed loses
// power as soon as it has chosen the masters, and a fourth machine with their user data stays out.
func TestCloudInit(t *testing.T) {
	settings := filepath.Join(t.TempDir(), "lab.cfg")
	must.Do(t, os.WriteFile(settings, []byte(onlyNoCloud), 0o644))
	m := upNodes(t, whole.Options{Workers: 1, Lab: hosts.Config{
		Packages: []string{"cloud-init"},
		Binds:    []hosts.Bind{{Source: settings, Target: "/etc/cloud/cloud.cfg.d/99_lab.cfg"}}, // in effect from the first boot
	}})
	t.Cleanup(func() {
		if t.Failed() {
			for _, h := range m.Names() {
				t.Log(m.command(context.WithoutCancel(t.Context()), h, "journalctl", "--no-pager", "-n", "80", "-u", "start-hactl", "-u", "cloud-*"))
			}
		}
	})
	must.Do(t, m.Sealed())
	for _, h := range m.Names() { // what an image would have
		m.shell(t, h, "rm -f /etc/hactl/cluster.yaml /etc/hactl/token; ln -s "+hactl+" /usr/bin/hactl")
		m.write(t, h, "/etc/systemd/system/start-hactl.service.d/lab.conf", "[Service]\nEnvironment=HACTL_IGNORE_PREFLIGHT=DiskFsync\n", 0o644)
	}

	token := pki.NewToken(time.Now().Add(time.Hour))
	m.bootWith(t, "master.yaml", token, three...)
	m.awaitScript(t, "m1", "test -e /etc/hactl/cluster.yaml.d/discovered-masters.yaml")
	m.powerOff(t, "m1")
	m.powerOn(t, "m1")
	for _, h := range three {
		m.awaitScript(t, h, "test -e /var/lib/start-hactl.done")
	}
	m.healthy(t, three...)

	m.bootWith(t, "master.yaml", token, "w1")
	m.awaitScript(t, "w1", "test $(journalctl -u start-hactl | grep -c 'not one of the masters') -ge 2") // the unit tries again
	m.shell(t, "w1", "test ! -e /etc/kubernetes/pki/ca.key")

	m.bootWith(t, "worker.yaml", strings.TrimSpace(m.must(t, "m1", "token", "create", "--worker").stdout), "w1")
	m.awaitScript(t, "w1", "test -e /var/lib/start-hactl.done -a ! -e /etc/start-hactl.token")
	m.kubectlOn(t, "m1", "wait", "--for=condition=Ready", "node/w1")
	if got := m.voters(t, "m2"); !slices.Equal(got, three) {
		t.Errorf("voters %q", got)
	}

	for _, h := range m.Names() {
		log := m.shell(t, h, "cat /var/log/cloud-init.log").stdout
		if !strings.Contains(log, "Using seeded data from /var/lib/cloud/seed/nocloud") || strings.Contains(log, "url_helper") || strings.Contains(log, "169.254.") {
			t.Errorf("cloud-init on %s has not read its seed, or has used the network:\n%s", h, log)
		}
	}
}

// bootWith boots hosts as new instances, with an example as their user data.
func (m *masters) bootWith(t *testing.T, example, token string, names ...string) {
	t.Helper()
	text := must.Get(os.ReadFile(filepath.Join("..", "..", "examples", "cloud-init", example)))(t)
	mirror := fmt.Sprintf("      images: {mirror: %q}\n", images.Mirror)
	data := strings.NewReplacer("content: TOKEN", "content: "+token, "name: prod\n", "name: prod\n"+mirror).Replace(string(text))
	const seed = "/var/lib/cloud/seed/nocloud/"
	for _, h := range names {
		m.write(t, h, seed+"user-data", data, 0o600)
		m.write(t, h, seed+"meta-data", fmt.Sprintf("instance-id: %s-%s\n", h, example), 0o600)
	}
	m.shell(t, names[0], "cloud-init schema --config-file "+seed+"user-data")
	m.powerOff(t, names...)
	m.powerOn(t, names...)
}

// awaitScript waits until a script succeeds on a host.
func (m *masters) awaitScript(t *testing.T, host, script string) {
	t.Helper()
	testwait.For(t, script+" on "+host, patience, func() error {
		_, err := m.Exec(t.Context(), host, "sh", "-c", script)
		return err
	})
}
