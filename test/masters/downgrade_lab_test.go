//go:build lab && matrix

package masters

import (
	"errors"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

// The units of 0.3.0 are root without capabilities. They work on a master where this release's users have
// written, after a rollback and after a downgrade by hand.
func TestTheThirdReleaseGetsItsFilesBack(t *testing.T) {
	old := must.Get(programs.Releases()[2].Programs(t.Context()))(t)
	m := upNodes(t, whole.Options{Masters: 1, Lab: hosts.Config{Binds: []hosts.Bind{{Source: old, Target: "/opt/hactl/old"}}}})
	m.shell(t, "m1", "mkdir -p "+kubeDir+" && ln -s /opt/hactl/kube/* "+kubeDir)
	m.write(t, "m1", "/etc/hactl/cluster.yaml", m.configText(t, "m1")+"kubernetes: {binDir: "+kubeDir+"}\n", 0o644)
	install := func(from, mode string) {
		t.Helper()
		m.shell(t, "m1", "install -m "+mode+" "+from+"/hactl "+from+"/podmaster /usr/local/bin && "+installed+" bootstrap --ignore-preflight all")
	}
	const units = "hactl-etcd kube-apiserver hactl-lb podmaster@kube-scheduler podmaster@kube-controller-manager"
	works := func(when string, asRoot bool) {
		t.Helper()
		m.healthy(t, "m1")
		m.addonsReady(t)
		for unit := range strings.FieldsSeq(units) {
			uid := m.shell(t, "m1", "awk '/^Uid/{print $2}' /proc/$(systemctl show -P MainPID "+unit+")/status").stdout
			if (uid == "0\n") != asRoot {
				t.Errorf("%s, %s has the user %s", when, unit, uid)
			}
		}
		m.admin(t, "m1", "create", "configmap", strings.ReplaceAll(when, " ", "-")).check(t)
		m.shell(t, "m1", installed+" lb drain m1 --force && "+installed+" lb undrain m1 && grep -q "+strings.ReplaceAll(when, " ", "-")+" /var/log/hactl/audit.log")
		foreign := m.shell(t, "m1", "find /var/lib/hactl /var/log/hactl /run/hactl/*.* ! -uid 0").stdout
		if (foreign == "") != asRoot {
			t.Errorf("%s, other users own these files:\n%s", when, foreign)
		}
		if denied := m.shell(t, "m1", "journalctl -o cat -u 'hactl*' -u kube-apiserver -u 'podmaster*' | grep -i 'permission denied' || true").stdout; denied != "" {
			t.Errorf("%s:\n%s", when, denied)
		}
	}
	// Each unit writes files anew, as it does in time.
	write := func() {
		m.shell(t, "m1", "rm /var/log/hactl/audit.log /var/lib/hactl/etcd.lock && systemctl restart hactl-etcd kube-apiserver")
	}

	install("/opt/hactl/old", "755")
	works("at first", true)
	m.shell(t, "m1", "chgrp -R 1 /var/lib/hactl/etcd") // as an adoption may leave it
	t.Log(m.must(t, "m1", "upgrade", "apply", "--hactl", "--canary", "0s", "--ignore", "Backup"))
	t.Log(m.must(t, "m1", "upgrade", "status"))
	write()
	works("after the upgrade", false)
	t.Log(m.must(t, "m1", "upgrade", "rollback", "--yes"))
	works("after the rollback", true)

	install("/opt/hactl/bin", "700") // as a strict umask leaves programs
	write()
	works("with closed programs", false)
	before := m.mainPID(t, "m1", "hactl-lb")
	m.shell(t, "m1", "systemctl reload hactl-lb")
	testwait.For(t, "the balancer's successor", patience, func() error {
		if m.mainPID(t, "m1", "hactl-lb") == before {
			return errors.New("there is none")
		}
		return nil
	})
	install("/opt/hactl/old", "755")
	works("after the downgrade", true)
}
