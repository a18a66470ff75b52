package main

import (
	"errors"
	"os"
	"testing"
)

func TestAPurgeSparesTheFilesOfOthers(t *testing.T) {
	const mounted = "/opt/hactl/kube/hactl/v0.1.0"
	m := newMachine(t)
	m.write(t, "/usr/bin/mountpoint", "#!/bin/sh\n[ \"$2\" = "+mounted+" ]\n")
	precious := []string{mounted + "/hactl", "/opt/hactl/kube/hactl/notes", "/srv/hactl", "/srv/shared.yaml", "/etc/hactl/notes", "/etc/systemd/system/sshd.service"}
	for _, path := range precious {
		m.write(t, path, "")
	}
	err := errors.Join(os.Symlink(m.root+"/srv", m.root+"/opt/hactl/kube/hactl/v0.2.0"), os.Symlink(m.root+"/srv", m.root+"/etc/hactl/cluster.yaml.d"))
	if err != nil {
		t.Fatal(err)
	}
	m.run(t, "hactl.postrm", "purge")
	m.write(t, "/var/lib/hactl/lb/notes", "")
	m.run(t, "hactl-lb.postrm", "purge")
	for _, path := range append(precious, "/var/lib/hactl/lb/notes") {
		if !m.has(path) {
			t.Errorf("%s is lost", path)
		}
	}
}
