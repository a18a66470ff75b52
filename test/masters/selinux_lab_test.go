//go:build lab

package masters

import (
	"testing"
	"time"

	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

// The units that hactl writes for SELinux serve, hide the sockets, and make backups. The lab's kernel has
// no SELinux, so the host only gets the file that says so.
func TestUnitsForSELinux(t *testing.T) {
	m := upNodes(t, whole.Options{Masters: 1})
	m.configure(t, "m1")
	m.shell(t, "m1", "mkdir /run/cgroup && mount --rbind /sys/fs/cgroup /run/cgroup && mount --make-rprivate /run/cgroup && "+
		"mkdir /run/fs && mount -t tmpfs tmpfs /run/fs && mkdir /run/fs/cgroup /run/fs/selinux && echo 0 >/run/fs/selinux/enforce && "+
		"mount --rbind /run/cgroup /run/fs/cgroup && mount --rbind /run/fs /sys/fs")
	m.bootstrap(t, []string{"m1"})
	m.healthy(t, "m1")
	m.addonsReady(t)
	// This comes after the units have started.
	m.shell(t, "m1", "systemd-run --unit runtime --socket-property=ListenStream=/run/docker.sock /usr/bin/true")
	for _, unit := range []string{"hactl-etcd", "hactl-lb", "hactl-pods", "kube-apiserver", "podmaster@kube-scheduler", "hactl-agent"} {
		for _, path := range []string{"/run/dbus/system_bus_socket", "/run/systemd/private", "/run/containerd", "/run/docker.sock"} {
			if there := m.inside(t, unit, "test -e "+path).code == 0; there != (unit == "hactl-agent") {
				t.Errorf("%s has %s: %v", unit, path, there)
			}
		}
	}
	testwait.For(t, "a scheduled backup", 5*time.Minute, func() error {
		return m.must(t, "m1", "events", "-o", "json").shows(`"save"`)
	})
	m.shell(t, "m1", "grep '\"save\"' /var/lib/hactl/events.jsonl | grep '\"ok\"'")
	m.awaitScript(t, "m1", "! ls -d /run/hactl/command-*") // a test restore may follow the backup
}
