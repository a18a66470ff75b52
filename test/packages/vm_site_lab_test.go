//go:build lab && vm

package packages

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/hosts/vm"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
)

// slowPatience is the time limit for each wait for the virtual machine.
const slowPatience = 30 * time.Minute

// vmSite is a lab with a desk and a virtual machine, and with containers for the cluster's other machines.
type vmSite struct {
	machine *vm.Machine
	system  vm.System
	node    string // the virtual machine's name in cluster.yaml
}

// setOutVM brings up the lab. With HACTL_VM_KEEP it outlives the test, and the next run goes on in it.
func setOutVM(t *testing.T, system vm.System, nodeName string, containers ...string) (*vmSite, site) {
	return setOutVMWith(t, system, nodeName, hosts.Config{Names: containers})
}

// setOutVMWith is setOutVM with the hosts and the binds of more.
func setOutVMWith(t *testing.T, system vm.System, nodeName string, more hosts.Config) (*vmSite, site) {
	cfg := hosts.Config{Names: append(more.Names, "desk"), Packages: []string{"openssh-client", "openssh-server", "sudo"}, Binds: more.Binds}
	node.EquipMachines(&cfg)
	s := site{t: t}
	if os.Getenv("HACTL_VM_KEEP") == "" {
		s = boot(t, cfg)
	} else {
		cfg.Name, cfg.Detach = strings.ToLower(strings.TrimPrefix(t.Name(), "Test")), true
		var err error
		if s.Lab, err = hosts.Open("", cfg.Name); errors.Is(err, hosts.ErrNoLab) {
			s.Lab, err = hosts.Up(t.Context(), cfg)
		}
		s.ok(err)
		t.Logf("the lab stays until: go run ./test/hosts/cmd/lab --lab %s down", cfg.Name)
	}
	machine := must.Get(vm.Open(t.Context(), s.Lab, system))(s.t)
	t.Cleanup(func() {
		if t.Failed() {
			tellOfVM(context.WithoutCancel(t.Context()), t, machine)
		}
	})
	return &vmSite{machine: machine, system: system, node: nodeName}, s
}

func tellOfVM(ctx context.Context, t *testing.T, m *vm.Machine) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	out, err := m.Run(ctx, "journalctl --no-pager -n 150 -u 'hactl*' -u 'kube*' -u 'podmaster*' -u containerd; ps -eo time,rss,args --sort=-time | head -n 20 | cut -c1-150")
	t.Logf("=== virtual machine (%v)\n%s", err, out)
	console, err := m.Console()
	t.Logf("=== its console (%v)\n%s", err, console[max(0, len(console)-2000):])
}

// resume is walk, without the steps that have passed in this lab.
func (s site) resume(steps []step) {
	for _, next := range steps {
		passed := filepath.Join(s.Dir(), "passed: "+next.name)
		if _, err := os.Stat(passed); err == nil {
			continue
		}
		if !s.t.Run(next.name, s.in(func(s site) {
			if next.do(s); !s.t.Failed() {
				s.ok(os.WriteFile(passed, nil, 0o600))
			}
		})) {
			return
		}
	}
}

// run runs a script on the virtual machine as root.
func (v *vmSite) run(s site, script string) string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*slowPatience)
	defer cancel()
	out, err := v.machine.Run(ctx, script)
	if err != nil {
		s.t.Fatalf("%s: %v", script, err)
	}
	s.t.Logf("vm: %s\n%s", script, out)
	return out
}

// desk runs a script in a shell that has only what the README exports.
func (v *vmSite) desk(s site, script string) string {
	s.t.Helper()
	if v.node != "m1" { // the master is a container, on a disk that it shares
		script = "export HACTL_IGNORE_PREFLIGHT=DiskFsync\n" + script
	}
	return s.must("desk", "set -e; cd /root; export HOME=/root KUBECONFIG=/root/.kube/prod.yaml PATH=$PATH:/root/kube/usr/libexec/hactl/kube\n"+script)
}

// eventually returns a script that repeats a command until it succeeds, seldom enough to be no load.
func eventually(command string) string {
	return fmt.Sprintf("end=$((SECONDS + %.0f)); until { %s; } >/tmp/last 2>&1; do [ $SECONDS -lt $end ] || { cat /tmp/last; exit 1; }; sleep 10; done; cat /tmp/last\n",
		slowPatience.Seconds(), command)
}

// furnish gives the desk hactl, kubectl and the packages, and lets it log in to every machine as a cloud does.
func (v *vmSite) furnish(s site) {
	desk := s.named("desk")
	s.ok(desk[0].CopyTo(s.t.Context(), allPackages(s.t), "/srv/now"))
	s.furnish()
	key := must.Get(v.machine.Key())(s.t)
	s.write(desk, "/root/.ssh/id_ed25519", key, 0o600)
	s.write(desk, "/root/.ssh/config", []byte("User "+vm.User+"\n"), 0o600)
	public := s.must("desk", "ssh-keygen -y -f /root/.ssh/id_ed25519 | tee /root/.ssh/id_ed25519.pub")
	for _, h := range s.Hosts()[:len(s.Hosts())-1] {
		s.must(h.Name(), fmt.Sprintf(`set -e; useradd -m %[1]s; echo '%[1]s ALL=(ALL) NOPASSWD:ALL' >/etc/sudoers.d/%[1]s; rm -f /run/nologin
			echo %[2]q | install -D -o %[1]s -m 600 /dev/stdin /home/%[1]s/.ssh/authorized_keys; systemctl start ssh`, vm.User, public))
		s.ok(node.Adapt(s.t.Context(), h))
	}
}

func (v *vmSite) powerOn(s site) {
	ctx, cancel := context.WithTimeout(s.t.Context(), slowPatience)
	defer cancel()
	s.ok(v.machine.PowerOn(ctx))
}

// firstBoot also shows that the machine has nothing that hactl is to bring.
func (v *vmSite) firstBoot(s site) {
	v.powerOn(s)
	v.run(s, "uname -r; test -z \"$(ls -d /etc/hactl /etc/containerd /usr/bin/containerd /usr/sbin/runc /sys/module/br_netfilter 2>/dev/null)\"")
	s.trust()
	s.must("desk", fmt.Sprintf("ssh-keyscan -T 60 -t ed25519 %s >>/root/.ssh/known_hosts", vm.Address()))
}

// writeFile writes a cluster.yaml with one master, the default settings, the lab's mirror, and more lines.
func (v *vmSite) writeFile(s site, master fmt.Stringer, more ...string) {
	file := fmt.Sprintf("apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters:\n  - {name: m1, address: %s}\nimages: {mirror: %q}\n", master, images.Mirror)
	for _, line := range more {
		file += line + "\n"
	}
	s.write(s.named("desk"), "/root/cluster.yaml", []byte(file), 0o644)
}

// images returns those of a version of Kubernetes. Where no container is a node, kube-proxy may set the
// kernel's limits, as upstream's does.
func (v *vmSite) images(s site, version string) []images.Image {
	all := clusterImages(s, version)
	for i, image := range all {
		if len(s.Hosts()) == 1 && strings.HasPrefix(image.Name, "registry.k8s.io/kube-proxy:") {
			all[i].Files = map[string]string{"/usr/local/bin/kube-proxy": "#!/bin/sh\nexec /kube-proxy \"$@\"\n"}
		}
	}
	return all
}

func (v *vmSite) registry(s site) { s.serve(v.images(s, "")...) }
