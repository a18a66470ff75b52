//go:build lab

package packages

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
)

const applyAll = "hactl apply --packages dist "

// applies edits the file and applies it. Then the cluster is healthy, a check passes, and nothing is left to do.
func applies(edit, flags, check string) func(site) {
	return func(s site) {
		s.must("desk", atDesk(edit+"\n"+applyAll+flags))
		s.healthy("m1")
		s.must("m1", check)
		s.says("desk", atDesk(applyAll+"--dry-run"), "nothing to do")
	}
}

// interrupt sends a signal to a command at the desk as soon as it has printed the words, with -v.
func (s site) interrupt(command, signal, words string) {
	s.t.Helper()
	s.must("desk", atDesk(fmt.Sprintf(`set -m; : >progress; trap 'cat progress' EXIT
		%s -v >>progress 2>&1 &
		until grep -q %q progress; do kill -0 $!; sleep 0.1; done
		kill -%s $!; if wait $!; then exit 1; fi`, command, words, signal)))
}

func (j *journey) trustedDesk(s site) {
	j.desk(s)
	s.trust()
}

// TestLaterDays changes a running cluster from the desk.
func TestLaterDays(t *testing.T) {
	j, s := setOut(t)
	s.walk([]step{
		{"images", j.registry},
		{"a desk", j.trustedDesk},
		{"a cluster", applies(s.listWorkers("w1"), "", kubectl+"get node w1")},
		{"a kubelet is replaced", func(s site) {
			s.must("w1", "cd /usr/libexec/hactl/node; cp kubelet new; mv new kubelet")
			before := s.must("w1", "systemctl show -p MainPID kubelet")
			applies("", "", kubectl+"get node w1 | grep -v SchedulingDisabled | grep Ready")(s)
			if s.must("w1", "systemctl show -p MainPID kubelet") == before {
				s.t.Error("the old kubelet still runs")
			}
		}},
		{"a worker that is ill gets nothing", illWorker},
		{"a worker has lost its certificate", func(s site) {
			s.must("w1", "systemctl stop kubelet; rm /etc/kubernetes/kubelet.conf /var/lib/kubelet/pki/kubelet-client-*")
			s.says("m1", kubectl+"get node w1", "NotReady")
			s.refuses(applyAll, "has no valid certificate", "--rejoin w1")
			applies("", "--rejoin w1", "! hactl token ls | grep w1")(s)
		}},
		{"a worker is pruned", applies("sed -i /^workers:/d cluster.yaml", "--prune --yes", "! "+kubectl+"get node w1")},
		{"a master loses its disk", func(s site) {
			s.erase("m2")
			applies("", "", "hactl etcd member list | grep m2")(s)
		}},
		{"a reboot", func(s site) {
			s.must("desk", atDesk("hactl reboot --yes m3 --run 'touch /root/patched'"))
			s.must("m3", "ls /root/patched")
			s.healthy("m1")
		}},
	})
}

// illWorker has w1 joined again by a user whose ssh forwards an agent and a port. The last login is the mutant.
func illWorker(s site) {
	const (
		tokens = kubectl + "get csr -o jsonpath='{.items[*].spec.username}' | grep -o system:bootstrap: | wc -l"
		agent  = `eval "$(ssh-agent)"; trap 'kill $SSH_AGENT_PID; rm .ssh/config' EXIT; printf 'ForwardAgent yes\nRemoteForward 2222 127.0.0.1:22\n' >.ssh/config; `
	)
	before := s.must("m1", tokens)
	s.must("w1", `systemctl stop kubelet; echo 'echo "login $SSH_AUTH_SOCK $(ss -Hltn sport = :2222)" >>/tmp/logins' >/etc/ssh/sshrc`)
	s.must("desk", atDesk(agent+applyAll))
	s.must("w1", "systemctl is-active kubelet && grep -q login /tmp/logins && ! grep -e agent -e 2222 /tmp/logins")
	if after := s.must("m1", tokens); after != before {
		s.t.Errorf("%s requests have come with a token, and %s before", after, before)
	}
	s.must("desk", atDesk(agent+"ssh admin@"+s.named("w1")[0].Address().String()+" true"))
	s.must("w1", "rm /etc/ssh/sshrc; grep 'agent.*2222' /tmp/logins")
}

// TestApplyWithoutARegistry makes a cluster from an archive of images, by a command that is killed again and again.
// Then it uses the cluster from the desk, replaces a master, and restores it at other addresses.
func TestApplyWithoutARegistry(t *testing.T) {
	archive := t.TempDir()
	built := must.Get(images.Build(t.Context(), clusterImages(site{t: t}, "")...))(t)
	must.Do(t, images.WriteArchive(filepath.Join(archive, "images.tar"), built...))
	j, s := setOutWith(t, allPackages(t), hosts.Config{
		Names: []string{"m4", "n1", "n2", "n3"}, Packages: []string{"ansible-core"},
		Binds: []hosts.Bind{{Source: archive, Target: "/srv/images"}, {Source: filepath.Join(clone(t), "examples"), Target: "/srv/examples"}},
	})
	if !s.walk([]step{{"a desk", j.trustedDesk}, {"killed again and again", j.killed}}) {
		return
	}
	s.try([]step{
		{"commands", j.commands},
		{"a person", j.person},
		{"another cluster's file", j.foreignFile},
		{"Ansible changes a setting", j.ansible},
		{"on a master", j.onAMaster},
		{"a master is replaced", j.replaceMaster},
		{"restored elsewhere", j.restoreElsewhere},
	})
}

const withImages = "--images /srv/images/images.tar "

func (j *journey) killed(s site) {
	s.must("desk", atDesk(s.listWorkers("w1")+"sed -i /^images:/d cluster.yaml"))
	for _, at := range []struct{ signal, words string }{
		{"KILL", "uploading hactl-kube"}, {"INT", "installing"}, {"KILL", "is a voter"}, {"INT", "w1.* preflight"},
	} {
		s.interrupt(applyAll+withImages, at.signal, at.words)
	}
	applies("", withImages, kubectl+"wait --for=condition=Ready node/w1")(s)
	s.must("m1", kubectl+"create secret generic word --from-literal=word=kept")
	j.useWorker(s)
}

func (j *journey) commands(s site) {
	s.must("desk", "cat >/root/settings.yaml <<<'{apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: default}}'")
	for _, c := range [][2]string{
		{"hactl status --all", "healthy"},
		{"hactl logs --via m2 hactl-etcd", "member=m2"},
		{"hactl upgrade status", "there was no upgrade"},
		{"hactl addon apply --yes settings settings.yaml; hactl addon ls", "settings"},
		{"hactl maintenance check m2; echo may", "may"},
		{"hactl drill run --yes --for 1s --report drill.html kill-scheduler; cat drill.html", "<title>"},
		{"unset HACTL_SUDO_PASSWORD_FILE; : >screen; (until grep -q password screen; do sleep 0.1; done; sleep 1; tr -d '\\r' <password) |\n" +
			"script -qefc 'hactl apply --dry-run' screen\n" +
			"echo asked $(grep -c 'password on the machines' screen), warned $(grep -c 'w1 gets the masters' screen), shown $(grep -c ecret screen)",
			"asked 1, warned 1, shown 0"},
		{"hactl dashboard >page 2>&1 & trap 'kill $!; cat page' EXIT\n" +
			"until url=$(grep -o 'http://[^ ]*' page); do kill -0 $!; sleep 0.1; done; curl -sSfL -b '' $url", "<title>"},
	} {
		if out, err := s.sh("desk", atDesk(c[0])); err != nil || !strings.Contains(out, c[1]) {
			s.t.Errorf("%s: want %q, got %v\n%s", c[0], c[1], err, out)
		}
	}
}

func (j *journey) person(s site) {
	s.must("desk", atDesk("hactl kubeconfig --user ada --group developers --ttl 8h >ada.conf"))
	s.prints("desk", atDesk("kubectl --kubeconfig ada.conf auth whoami"), "developers")
	s.refuses("kubectl --kubeconfig ada.conf get secrets", `User "ada" cannot list`)
}

func (j *journey) foreignFile(s site) {
	before := s.units("m2")
	s.refuses("sed 's/^name: prod/name: shop/' cluster.yaml >shop.yaml; hactl apply -f shop.yaml", "m1: it is a master of another cluster, prod", "w1: it is a worker")
	if s.units("m2") != before {
		s.t.Error("it has restarted something")
	}
}

func (j *journey) ansible(s site) {
	const play = "LC_ALL=C.UTF-8 ansible-playbook -i inventory /srv/examples/ansible/apply.yml </dev/null "
	s.must("desk", atDesk(`printf '[clusters]\nprod cluster_file=/root/cluster.yaml\n' >inventory
		echo 'apiServer: {extraArgs: {event-ttl: 2h}}' >>cluster.yaml`))
	for _, run := range [][2]string{{"--check", "changed=1"}, {"", "changed=1"}, {"", "changed=0"}} {
		if out := s.must("desk", atDesk(play+run[0])); !strings.Contains(out, run[1]) {
			s.t.Fatalf("want %s", run[1])
		}
	}
	s.on(j.masters, "pgrep -af kube-apiserver | grep -q -- '--event-ttl=2[h]'")
}

func (j *journey) onAMaster(s site) {
	s.must("m2", typed("echo 'singletons: [{name: kube-scheduler, extraArgs: {v: 3}}]' >>/etc/hactl/cluster.yaml; hactl apply; grep -re --v=3 /etc/systemd/system /etc/hactl"))
	s.must("desk", atDesk(`for who in ada bob; do (`+applyAll+`-o json || true) >$who 2>&1 & done; wait; cat ada bob
		test "$(cat ada bob | grep -c '"state": "done"')" = 1`)) // two administrators at once: one changes it back
	s.must("m2", "! grep -re --v=3 /etc/systemd/system /etc/hactl")
}

// The kubeconfig works while a master is gone for good. Another takes its place.
func (j *journey) replaceMaster(s site) {
	m1, m4 := j.masters[0], s.named("m4")[0]
	s.must("desk", atDesk("kubectl get nodes"))
	s.ok(m1.PowerOff(s.t.Context()))
	s.says("desk", atDesk("kubectl --request-timeout 10s get nodes m1"), "NotReady")
	s.refuses(applyAll, "--without m1")
	s.must("desk", atDesk(fmt.Sprintf("sed -i 's/name: m1, address: %s}/name: m4, address: %s}/' cluster.yaml", m1.Address(), m4.Address())))
	s.refuses(applyAll, "--prune")
	s.must("desk", atDesk(applyAll+withImages+"--prune --yes"))
	s.healthy("m4")
	s.must("m4", "! "+kubectl+"get node m1 && ! hactl etcd member list | grep m1")
}

// No master has an address that the worker knows.
func (j *journey) restoreElsewhere(s site) {
	s.must("desk", atDesk("hactl backup save prod.age; umask 077; hactl backup key >recovery.key"))
	for _, h := range s.named("m2", "m3", "m4") {
		s.ok(h.PowerOff(s.t.Context()))
	}
	edit := "sed -i -E '/^  - .name: m/d' cluster.yaml\n"
	for _, h := range s.named("n1", "n2", "n3") {
		edit += fmt.Sprintf("sed -i '/^masters:/a\\  - {name: %s, address: %s}' cluster.yaml\n", h.Name(), h.Address())
	}
	s.must("desk", atDesk(edit+strings.TrimSpace(j.manual.applyRestore)+" "+withImages))
	s.prints("desk", atDesk("kubectl get secret word -o jsonpath={.data.word} | base64 -d"), "kept")
	s.answers("n1", "first")
	s.must("w1", "grep -q podwork /proc/"+j.firstPod+"/cmdline")
	s.healthy("n2")
}
