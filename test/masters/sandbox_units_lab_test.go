//go:build lab

package masters

import (
	"strings"
	"testing"
)

// Each unit is restarted and the others do not notice; the front door refuses no client. The
// kubelet runs too, and systemd has no complaint about the units.
func TestUnits(t *testing.T) {
	m := oneNode.Share(t)
	if o := m.command(t.Context(), "m1", "sh", "-c", "systemctl is-enabled kubelet && systemctl is-active kubelet"); o.code != 0 {
		t.Errorf("the kubelet: %v", o)
	}
	for _, unit := range []string{"hactl-etcd", "kube-apiserver", "hactl-lb", "hactl-agent", "podmaster@kube-scheduler"} {
		before := m.pids(t, "m1")
		knocks := m.knock(t, "m1:6443")
		m.command(t.Context(), "m1", "systemctl", "restart", unit).must(t)
		after := m.pids(t, "m1")
		knocks()
		for i, l := range strings.Split(before, "\n\n") {
			same := l == strings.Split(after, "\n\n")[i]
			if mine := strings.Contains(l, "Id="+unit+"."); same == mine {
				t.Errorf("%s was restarted: before %q, after %q", unit, l, strings.Split(after, "\n\n")[i])
			}
		}
		m.controlPlaneHealthy(t, "m1")
	}
	before := m.pids(t, "m1")
	m.command(t.Context(), "m1", "systemctl", "restart", "hactl.target").must(t)
	m.controlPlaneHealthy(t, "m1")
	after := strings.Split(m.pids(t, "m1"), "\n\n")
	for i, l := range strings.Split(before, "\n\n") {
		if l == after[i] {
			t.Errorf("the target's restart left %q alone", l)
		}
	}
	// The node's programs, and a backup or test restore that has begun, are not part of the target.
	const left = "pgrep -a '^(hactl|podmaster|kube-)' | grep -v -e ' lb pods ' -e ' config fetch' -e '/kube-proxy ' -e ' backup ' -e '=unix:'"
	if o := m.command(t.Context(), "m1", "sh", "-c", "systemctl stop hactl.target && ! "+left+" && systemctl start hactl.target"); o.code != 0 {
		t.Errorf("left running by the target's stop: %v", o)
	}
	m.healthy(t, "m1")
	if o := m.command(t.Context(), "m1", "sh", "-c", "systemd-analyze verify --man=no /etc/systemd/system/hactl*.service /etc/systemd/system/hactl-lb.socket /etc/systemd/system/hactl.target /etc/systemd/system/kube-apiserver.service /etc/systemd/system/podmaster@*.service"); o.code != 0 || strings.Contains(o.stderr, "/etc/systemd/system/") {
		t.Errorf("systemd-analyze verify: %v", o)
	}
	for _, unit := range []string{"hactl-etcd", "kube-apiserver", "hactl-lb", "hactl-agent", "podmaster@kube-scheduler", "podmaster@kube-controller-manager"} {
		limit := "--threshold=20"
		if unit == "hactl-agent" {
			limit = "--threshold=21" // it is root, and handles the other users' files
		}
		if o := m.command(t.Context(), "m1", "systemd-analyze", "security", "--no-pager", limit, unit+".service"); o.code != 0 {
			t.Errorf("too exposed: %v", o)
		}
	}
}

func TestARenamedSingletonRunsOnce(t *testing.T) {
	m := oneNode.Take(t)
	m.shell(t, "m1", "sed -i 's/name: own,/name: renamed,/' /etc/hactl/cluster.yaml.d/own.yaml")
	m.bootstrap(t, three[:1])
	m.healthy(t, "m1")
	if got := m.shell(t, "m1", "pgrep -cf '^/usr/bin/sleep infinity'; find /etc/systemd -name '*@own*'").stdout; got != "2\n" {
		t.Errorf("the processes of both singletons, and the old unit's files: %s", got)
	}
}
