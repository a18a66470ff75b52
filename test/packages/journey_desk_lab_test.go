//go:build lab

package packages

import (
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
)

const password = `it's a $ecret`

// atDesk returns a script for the administrator's machine.
func atDesk(script string) string {
	return "set -e; cd /root; export HOME=/root KUBECONFIG=/root/.kube/prod.yaml PATH=$PATH:/root/kube/usr/libexec/hactl/kube HACTL_IGNORE_PREFLIGHT=DiskFsync HACTL_SUDO_PASSWORD_FILE=/root/password\n" + script
}

// letIn gives machines a user who logs in with the desk's key, and needs a password for sudo.
func (s site) letIn(machines []*hosts.Host) {
	s.write(machines, "/run/key.pub", s.read(s.Host(5), "/root/.ssh/id_ed25519.pub"), 0o644)
	s.write(machines, "/run/password", []byte("admin:"+password+"\n"), 0o600)
	s.on(machines, `set -e; useradd -m -G sudo admin; chpasswd </run/password; rm -f /run/nologin
		install -D -o admin -m 600 /run/key.pub /home/admin/.ssh/authorized_keys; systemctl start ssh`)
}

// admit is letIn for machines that are to become nodes.
func (s site) admit(machines []*hosts.Host) {
	s.letIn(machines)
	for _, h := range machines {
		if h.Name() != "desk" {
			s.ok(node.Adapt(s.t.Context(), h))
		}
	}
}

// furnish gives the administrator's machine hactl, kubectl, a key and sudo's password.
func (s site) furnish() {
	s.must("desk", typed("apt install --no-install-recommends ./hactl_*.deb; ln -s /srv/now /root/dist; ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519"))
	s.must("desk", "dpkg-deb -x /srv/now/hactl-kube_*.deb /root/kube")
	s.write(s.named("desk"), "/root/password", []byte(password+"\r\n"), 0o600)
}

// desk prepares the administrator's machine, which is also the jump host.
func (j *journey) desk(s site) {
	s.furnish()
	s.admit(s.Hosts())
	file := strings.Replace(j.manual.file, "bastion.example.com", "admin@"+s.Host(5).Address().String(), 1)
	for i, h := range j.masters {
		file = strings.ReplaceAll(file, fmt.Sprintf("10.0.0.%d}", 11+i), fmt.Sprintf("%s}", h.Address()))
	}
	s.must("desk", atDesk(strings.Replace(file, "\nEND\n", fmt.Sprintf("\nmastersAsNodes: schedulable\nimages: {mirror: %q}\nEND\n", images.Mirror), 1)))
}

func (j *journey) mistakes(s site) {
	refused := func(script string, words ...string) {
		s.t.Helper()
		s.refuses(script, append(words, "nothing was changed")...)
	}
	refused(j.manual.apply, "m1: cannot log in: its host key", "m3: cannot log in")
	s.trust()
	refused("echo wrong >wrong; hactl apply --sudo-password-file wrong", "m2: cannot log in: sudo refuses")
	s.must("m3", "mount -t tmpfs -o size=8M tmpfs /var/cache")
	refused(j.manual.apply, "m3: its disk has")
	s.must("m3", "umount /var/cache")
	s.must("m2", "systemd-run --unit rival flock /run/hactl-apply.lock sleep infinity")
	s.says("m2", "flock -n /run/hactl-apply.lock true || echo held", "held")
	refused(j.manual.apply, "m2: another hactl apply")
	s.must("m2", "systemctl stop rival")
	s.prints("desk", atDesk("hactl apply --packages dist --dry-run -o json"), `"changed": true`)
	s.on(j.masters, "! ls -d /usr/bin/hactl /etc/hactl/cluster.yaml /var/lib/hactl /var/cache/hactl /usr/lib/hactl-check.* 2>/dev/null | grep .")

	// m2 has a firewall, and apt on m3 knows no containerd.
	s.must("m2", `set -e; systemctl start nftables; nft add rule inet filter input tcp dport 2380 reject with tcp reset
		nft add rule inet filter input udp dport 8472 drop`)
	s.must("m3", `set -e; sed 's/^Package: containerd$/Package: other/' /var/lib/dpkg/status >/run/status; mkdir -p /run/lists/partial /run/sources
		echo 'Dir::State {status "/run/status"; lists "/run/lists";}; Dir::Etc {sourcelist "/dev/null"; sourceparts "/run/sources";};' >/etc/apt/apt.conf.d/zz`)
	refused(j.manual.apply, "m2: Firewall: m1, m3 cannot reach its 2380/tcp (rejected), 8472/udp (no answer)\n", "udp dport { 8472 } accept",
		"m3: Packages: the packages cannot be installed: hactl-node : Depends: containerd", "/etc/apt/sources.list.d/docker.list")
	s.must("m2", "systemctl stop nftables")
	s.must("m3", "rm /etc/apt/apt.conf.d/zz")
	s.on(j.masters, "! ls -d /usr/bin/hactl /usr/lib/hactl-check.* 2>/dev/null | grep . && rm -r /var/cache/hactl")
}

func (j *journey) apply(s site) {
	j.began = time.Now()
	log := s.must("desk", atDesk(j.manual.apply))
	s.t.Logf("measure: apply: %.1fs", time.Since(j.began).Seconds())
	s.record(j.manual.apply, log)
	// How often it says what it is waiting for depends on the machine's speed.
	lines := 1 + strings.Count(log, "\n") - strings.Count(log, "  after ") - strings.Count(log, "waiting: ")
	if lines > 36 || strings.Count(log, "KUBECONFIG") != 1 {
		s.t.Errorf("it has printed %d lines, or not one KUBECONFIG", lines)
	}
	s.must("m1", kubectl+"wait --for=condition=Ready --timeout=0 node/m1 node/m2 node/m3")
}

// A line more in the file adds a worker. Then there is nothing to do.
func (j *journey) applyWorker(s site) {
	s.must("desk", atDesk(s.listWorkers("w1")+j.manual.apply))
	j.useWorker(s)
	before, began := s.units("m2"), time.Now()
	out := s.must("desk", atDesk("hactl apply --packages dist -o json"))
	s.t.Logf("measure: an unchanged run: %.1fs", time.Since(began).Seconds())
	if !strings.Contains(out, `"changed": false`) || s.units("m2") != before {
		s.t.Error("it has changed something")
	}
}

func (j *journey) fromTheDesk(s site) {
	s.prints("desk", atDesk("hactl status"), "prod is healthy")
	s.prints("desk", atDesk("hactl events"), "bootstrap")
	s.prints("desk", atDesk("kubectl get nodes"), "w1")
}

// trust makes the hosts' keys known at the desk.
func (s site) trust() {
	scan := "ssh-keyscan -t ed25519 >>/root/.ssh/known_hosts 2>/dev/null"
	for _, h := range s.Hosts() {
		scan += " " + h.Address().String()
	}
	s.must("desk", scan)
}

func (s site) named(names ...string) (some []*hosts.Host) {
	for _, name := range names {
		some = append(some, must.Get(s.Named(name))(s.t))
	}
	return some
}

// listWorkers returns a command that puts these hosts, and no others, into the file as workers.
func (s site) listWorkers(names ...string) string {
	var entries []string
	for _, h := range s.named(names...) {
		entries = append(entries, fmt.Sprintf("{name: %s, address: %s}", h.Name(), h.Address()))
	}
	return fmt.Sprintf("sed -i /^workers:/d cluster.yaml; echo 'workers: [%s]' >>cluster.yaml\n", strings.Join(entries, ", "))
}

// refuses runs a script at the desk that must fail with all the words.
func (s site) refuses(script string, words ...string) {
	s.t.Helper()
	out, err := s.sh("desk", atDesk(script))
	for _, want := range words {
		if err == nil || !strings.Contains(out, want) {
			s.t.Fatalf("%s: want a failure with %q, got %v\n%s", script, want, err, out)
		}
	}
	s.t.Log(out)
}

// The worker, if there is one, is lost too. Empty machines become the cluster, by one command.
func (j *journey) applyRestore(s site) {
	j.admit(s, j.masters)
	s.write(s.named("desk"), "/root/prod.age", j.backup, 0o600)
	s.write(s.named("desk"), "/root/recovery.key", j.recoveryKey, 0o600)
	if j.firstPod != "" {
		s.refuses(j.manual.apply, "--restore") // a worker has the old cluster
		s.newDisks(s.named("w1"))
		j.admit(s, s.named("w1"))
		j.firstPod = ""
	}
	j.restored = s.must("desk", atDesk(j.manual.applyRestore))
}
