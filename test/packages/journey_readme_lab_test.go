//go:build lab

package packages

import (
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/whole"
)

// readme types the README's commands up to hactl apply. The desk's home stands for the clone.
func (j *journey) readme(s site) {
	s.furnish()
	j.online = true
	j.admit(s, s.Hosts())
	s.must("desk", "mkdir /root/bin; ln -s /usr/bin/hactl /root/bin; echo User admin >/root/.ssh/config")
	command := j.manual.configInit
	for i, h := range j.masters {
		command = strings.Replace(command, fmt.Sprint("10.0.0.", 11+i), h.Address().String(), 1)
	}
	s.must("desk", atDesk(command))
	j.manual.apply = j.manual.firstApply
	all := must.Get(whole.Images(s.must("desk", "cat /root/cluster.yaml")+"\n"+guestbookLines(s), nginx()))(s.t)
	s.serve(all...)
}

// internet lets the lab's registry answer for the public ones.
const internet = `printf '[plugins."io.containerd.grpc.v1.cri".registry]\nconfig_path = "/etc/containerd/certs.d"\n' >>/etc/containerd/config.toml
for r in docker.io ghcr.io quay.io registry.k8s.io example.com %s; do
	mkdir -p /etc/containerd/certs.d/$r; printf 'server = %[2]q\n[host.%[2]q]\n' >/etc/containerd/certs.d/$r/hosts.toml
done
systemctl try-restart containerd`

// admit is site.admit for machines like those of the README's reader. The first has a hardened image's umask.
func (j *journey) admit(s site, machines []*hosts.Host) {
	s.admit(machines)
	if !j.online {
		return
	}
	own, _, _ := strings.Cut(images.PodworkName, "/")
	for _, h := range machines {
		if h.Name() != "desk" {
			s.must(h.Name(), fmt.Sprintf(internet, own, images.Mirror))
		}
	}
	s.must("m1", `set -e; echo 'Defaults umask=0077' >/etc/sudoers.d/umask; echo 'session optional pam_umask.so umask=0077' >>/etc/pam.d/common-session
		test "$(sudo sh -c umask 2>/dev/null)" = 0077`)
}

// hello asks each machine for the README's page, once.
func (j *journey) hello(s site, machines ...*hosts.Host) {
	for _, h := range machines {
		if page := s.must("desk", strings.Replace(j.manual.hello, "10.0.0.11", h.Address().String(), 1)+" -sS -m 60"); !strings.HasPrefix(page, "Hello from m") {
			s.t.Errorf("%s answers %q", h.Name(), page)
		}
	}
}

func (j *journey) eachIsOff(s site) {
	for i := range j.masters {
		j.whileOff(s, i)
	}
}

// whileOff asks the other masters for the page, right after one has lost its power.
func (j *journey) whileOff(s site, i int) {
	h := j.masters[i]
	s.ok(h.PowerOff(s.t.Context()))
	cut := time.Now()
	for range j.masters { // the ingress takes the pods in turn
		j.hello(s, j.masters[(i+1)%3], j.masters[(i+2)%3])
	}
	s.t.Logf("measure: %s loses power: six requests in a row to the others take %.1fs (goal: 5s)", h.Name(), time.Since(cut).Seconds())
	s.ok(h.PowerOn(s.t.Context()))
	s.healthy(h.Name())
	s.says("desk", "curl -sS -m 5 http://"+h.Address().String(), "Hello from "+h.Name())
}
