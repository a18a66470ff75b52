//go:build lab

package packages

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/bucket"
	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

const kubectl = "/opt/hactl/kube/kubectl --kubeconfig /etc/kubernetes/admin.conf "

// journey is a cluster of three masters that are also nodes, a worker, and what its owner keeps
// elsewhere.
type journey struct {
	manual  manual
	masters []*hosts.Host
	worker  *hosts.Host
	online  bool // the machines need no mirror in cluster.yaml

	began               time.Time // of the first command
	backup, recoveryKey []byte
	firstPod            string // its process on the worker; empty while the cluster has no worker, and once that is lost
	restored            string // what hactl apply --restore has printed
}

// TestShortJourney has the steps of TestJourney that fit into CI: one file makes the cluster, its page outlasts a machine,
// and one command brings an application back with its data. To save time, the first hactl apply has the whole file.
func TestShortJourney(t *testing.T) {
	j, s, continuous := setOutWithBuckets(t)
	s.walk([]step{
		{"the README's file", j.readme},
		{"the hosts' keys", site.trust},
		{"the guestbook's lines and image", j.addGuestbook},
		{"no spare addresses", j.leaveOutLoadBalancer},
		{"a bucket", continuous.configure},
		{"a bucket for volumes", j.backUpVolumes(s, longPause)},
		{"a cluster with the guestbook", func(s site) {
			j.began = time.Now()
			j.guestbook(s)
		}},
		{"its page", func(s site) { j.hello(s, j.masters...) }},
		{"its page while a machine is off", func(s site) { j.whileOff(s, 2) }},
		{"an application", j.application},
		{"a webhook", j.webhook},
		{"a copy of its volume", site.volumesAreCopied},
		{"a backup", j.save},
		{"all machines are lost under a writer, and restored", continuous.lossUnderAWriter},
		{"the objects are back", site.objectsAreBack},
		{"the guestbook is back", j.guestbookIsBack},
	})
}

// TestJourney is the life of a cluster as its owner knows it, from bare machines to a restore after
// the loss of all machines. It takes its commands from the pages of the manual.
func TestJourney(t *testing.T) {
	j, s, continuous := setOutWithBuckets(t)
	s.walk([]step{
		{"the README's file", j.readme},
		{"mistakes change nothing", j.mistakes},
		{"a cluster", j.apply},
		{"its page", func(s site) { j.hello(s, j.masters...) }},
		{"its page while a machine is off", func(s site) { j.whileOff(s, 2) }},
		{"the guestbook's lines and image", j.addGuestbook},
		{"a bucket", continuous.configure},
		{"a bucket for volumes", j.backUpVolumes(s, longPause)},
		{"the guestbook", j.guestbook},
		{"its add-ons are ready", j.addonsAreReady},
		{"an application", j.application},
		{"a worker", j.applyWorker},
		{"from the desk", j.fromTheDesk},
		{"the kubeconfig", func(s site) {
			s.prints("desk", atDesk("unset KUBECONFIG; "+j.manual.useKubeconfig+"; kubectl get pods"), "web-")
		}},
		{"a network policy", j.policy},
		{"a policy for the API", j.policyForTheAPI},
		{"a webhook", j.webhook},
		{"kubectl top", j.top},
		{"the manual lists every port", func(s site) {
			if err := whole.ComparePorts(s.must("m1", whole.Listeners) + "\n" + s.must("w1", whole.Listeners)); err != nil {
				s.t.Error(err)
			}
		}},
		{"a master loses power", j.powerCut},
		{"a deleted namespace comes back", j.undelete},
		{"a copy of its volume", site.volumesAreCopied},
		{"a backup", j.save},
		{"all machines are lost under a writer, and restored", continuous.lossUnderAWriter},
		{"all is back", j.allIsBack},
		{"the guestbook is back", j.guestbookIsBack},
		{"a volume without a copy is named", func(s site) { j.ledgerLacksItsVolume(s, j.restored) }},
	})
}

// TestByHand is the same without SSH: every command is typed on its machine.
func TestByHand(t *testing.T) {
	j, s := setOut(t)
	s.walk([]step{
		{"images", j.registry},
		{"packages", func(s site) { j.install(s, j.masters, j.manual.installMaster) }},
		{"a cluster", j.bootstrap},
		{"an application", j.application},
		{"a worker", j.firstWorker},
		{"a backup", j.save},
		{"all masters are lost", j.totalLoss},
		{"restore", j.restore},
		{"all is back", j.allIsBack},
		{"uninstall", j.uninstall},
	})
}

type step struct {
	name string
	do   func(site)
}

// walk runs the steps until one fails.
func (s site) walk(steps []step) (passed bool) {
	for _, step := range steps {
		if !s.t.Run(step.name, s.in(step.do)) {
			return false
		}
	}
	return true
}

// try runs steps that do not depend on each other.
func (s site) try(steps []step) {
	for _, step := range steps {
		s.t.Run(step.name, s.in(step.do))
	}
}

// setOut boots machines that have nothing of hactl.
func setOut(t *testing.T) (*journey, site) {
	return setOutWith(t, allPackages(t), hosts.Config{})
}

// setOutWithBuckets is setOut with an S3 server at the desk, and with restic in the hosts' archive of packages.
func setOutWithBuckets(t *testing.T) (*journey, site, *continuousBackup) {
	j, s := setOutWith(t, allPackages(t), hosts.Config{Binds: append(resticArchive(t), bucket.Program(t))})
	return j, s, &continuousBackup{j, bucket.Serve(t, s.Lab, s.Host(5))}
}

// setOutWith is setOut with the packages in dist, and with the further hosts, packages and binds of more.
func setOutWith(t *testing.T, dist string, more hosts.Config) (*journey, site) {
	cfg := hosts.Config{
		Names:    append([]string{"m1", "m2", "m3", "w1", "desk"}, more.Names...),
		Packages: append([]string{"openssh-client", "openssh-server", "sudo"}, more.Packages...),
		Binds:    append(more.Binds, hosts.Bind{Source: dist, Target: "/srv/now"}),
	}
	node.EquipMachines(&cfg)
	s := boot(t, cfg)
	return &journey{manual: readManual(t), masters: s.Hosts()[:3], worker: s.Host(4)}, s
}

func boot(t *testing.T, cfg hosts.Config) site {
	// These keep the real values. 0.3.0 ignores injected ones, so the comparison would be unequal.
	isJourney := t.Name() == "TestJourney" || t.Name() == "TestShortJourney"
	if !isJourney && !strings.HasPrefix(t.Name(), "TestApplyAgainstRelease/") {
		cfg.Environment = append(cfg.Environment, hostcluster.RealTimers)
	}
	s := up(t, cfg)
	t.Cleanup(func() {
		if t.Failed() {
			tell(context.WithoutCancel(t.Context()), t, s.Lab)
		}
	})
	return s
}

// typed returns a block of the manual as a script, run in the directory of the packages. All hosts
// share one disk, whose speed says nothing about any of them.
func typed(block string) string {
	return "set -e; cd /srv/now; export DEBIAN_FRONTEND=noninteractive HACTL_IGNORE_PREFLIGHT=DiskFsync\n" +
		strings.NewReplacer("apt install ", "apt install --yes ", "apt remove ", "apt remove --yes ", "apt purge ", "apt purge --yes ").Replace(block)
}

// registry serves the images of a cluster with the defaults, and those that the manual runs.
func (j *journey) registry(s site) { s.serve(clusterImages(s, "")...) }

func (s site) serve(all ...images.Image) {
	registry := must.Get(images.StartRegistry(s.t.Context(), s.Lab))(s.t)
	s.ok(registry.Push(s.t.Context(), all...))
}

// clusterImages takes a version of Kubernetes; empty: the default.
func clusterImages(s site, version string) []images.Image {
	if version != "" {
		version = ", kubernetes: {version: " + version + "}"
	}
	return must.Get(whole.Images("{apiVersion: hactl/v1, kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.11}]"+version+"}", nginx()))(s.t)
}

// nginx stands in for the image that the manual runs.
func nginx() images.Image {
	image := images.Podwork()
	image.Name, image.Cmd = "docker.io/library/nginx:latest", []string{"serve", ":80"}
	return image
}

func (j *journey) install(s site, machines []*hosts.Host, block string) {
	for _, h := range machines {
		s.ok(node.Adapt(s.t.Context(), h))
	}
	s.on(machines, typed(block))
}

func (j *journey) bootstrap(s site) {
	configure := j.manual.configure
	for i, h := range j.masters {
		configure = strings.ReplaceAll(configure, fmt.Sprintf("10.0.0.%d}", 11+i), fmt.Sprintf("%s}", h.Address()))
	}
	s.must("m1", typed(strings.Replace(configure, "\nEND\n", fmt.Sprintf("\nimages: {mirror: %q}\nEND\n", images.Mirror), 1)))
	j.copyFiles(s)
	j.began = time.Now()
	s.on(j.masters, typed(j.manual.bootstrap))
	s.t.Logf("measure: bootstrap: %.1fs", time.Since(j.began).Seconds())
	s.must("m1", kubectl+"wait --for=condition=Ready --timeout=0 node/m1 node/m2 node/m3")
}

// copyFiles lets root log in from the first master, as the manual assumes, and copies its files.
func (j *journey) copyFiles(s site) {
	s.must("m1", "ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519; echo StrictHostKeyChecking accept-new >/root/.ssh/config")
	s.write(j.masters[1:], "/run/key.pub", s.read(j.masters[0], "/root/.ssh/id_ed25519.pub"), 0o644)
	s.on(j.masters[1:], "install -D -m 600 /run/key.pub /root/.ssh/authorized_keys; systemctl start ssh")
	addresses := strings.NewReplacer("10.0.0.12", j.masters[1].Address().String(), "10.0.0.13", j.masters[2].Address().String())
	s.must("m1", typed(addresses.Replace(j.manual.copyFiles)))
}

// A master is removed and purged, and goes on afterwards. Then all machines are emptied.
func (j *journey) uninstall(s site) {
	for _, command := range []string{j.manual.remove, j.manual.purge} {
		s.must("m3", typed(command))
		s.must("m3", "! pgrep -a '^(hactl|podmaster|kube-apiserver|kubelet)' && test -d /var/lib/hactl/etcd/member")
		s.must("m3", typed(j.manual.installMaster+j.manual.bootstrap))
		s.healthy("m3")
	}
	confirmed := func(commands ...string) string {
		return typed("export HACTL_YES=true\n" + strings.Join(commands, "\n"))
	}
	s.must("w1", confirmed(j.manual.reset, j.manual.purgeAll))
	s.must("m3", confirmed(j.manual.leave, j.manual.reset, j.manual.purgeAll))
	s.on(j.masters[:2], confirmed(j.manual.resetLast, j.manual.purgeAll))
	s.on(s.named("m1", "m2", "m3", "w1"), "! ls -d /etc/hactl /var/lib/hactl /usr/libexec/hactl /usr/bin/hactl 2>/dev/null | grep .")
}

func (j *journey) application(s site) {
	all := commands(j.manual.deploy)
	start, request := strings.Join(all[:len(all)-1], "\n"), all[len(all)-1]
	s.must("m1", typed(j.manual.useKubectl+start))
	s.says("m1", typed(j.manual.useKubectl+request), "this is web") // the page says that this may take a moment
	s.t.Logf("measure: from the first command to a pod that reaches a Service by its name: %.1fs", time.Since(j.began).Seconds())
	s.healthy("m1")
	s.must("m1", kubectl+"create secret generic word --from-literal=word=kept")
}

// A Service whose pod is on the worker answers a pod on a master.
func (j *journey) firstWorker(s site) {
	j.install(s, []*hosts.Host{j.worker}, j.manual.installWorker)
	token := s.must("m1", "exec 2>/dev/null\n"+typed(j.manual.workerToken))
	s.must("w1", typed(strings.ReplaceAll(j.manual.join, "TOKEN", token)))
	j.useWorker(s)
}

func (j *journey) useWorker(s site) {
	s.must("m1", kubectl+"wait --for=condition=Ready --timeout=0 node/w1")
	s.deploy("m1", "first")
	s.answers("m1", "first")
	j.firstPod = s.must("w1", "pgrep -f '^/podwork serve :8080'")
}

// The master with the scheduler and the guestbook's address is lost. The others start a new pod, and it returns by itself.
func (j *journey) powerCut(s site) {
	lost := j.announcer(s)
	other := j.masters[(slices.Index(j.masters, lost)+1)%len(j.masters)]
	s.healthy(lost.Name())
	s.must(lost.Name(), "hactl singleton move --yes --timeout 5m --to "+lost.Name()+" kube-scheduler")
	s.says(lost.Name(), "systemctl show -p StatusText podmaster@kube-scheduler", "=holding")
	j.ledgerOn(s, lost)
	j.visitDuring(s, lost, other)
	s.says(other.Name(), "hactl status; echo exit $?", "exit 4")
	s.prints(other.Name(), kubectl+"get --raw /readyz", "ok")
	s.says(other.Name(), askAPI("w1"), apiAnswers)
	s.deploy(other.Name(), "second")
	s.answers(other.Name(), "second")
	j.ledgerWaitsForItsNode(s, lost)
	j.recordLoss(s, lost)
	s.ok(lost.PowerOn(s.t.Context()))
	s.healthy(lost.Name())
	s.answers(lost.Name(), "first")
	j.shows(s, lastingEntry)
}

func (j *journey) save(s site) {
	s.must("m1", typed(j.manual.save))
	s.must("m1", typed(j.manual.verify))
	j.backup, j.recoveryKey = s.read(j.masters[0], "/root/prod.age"), s.read(j.masters[0], "/root/recovery.key")
	s.must("m1", kubectl+"create configmap after-the-backup")
}

func (j *journey) totalLoss(s site) {
	s.newDisks(j.masters)
	s.on(j.masters, "! ls -d /etc/hactl /etc/kubernetes /var/lib/hactl /var/backups/hactl /usr/bin/hactl 2>/dev/null | grep .")
}

// Empty machines get the packages, the backup and its key. Nobody touches the worker.
func (j *journey) restore(s site) {
	j.install(s, j.masters, j.manual.installMaster)
	s.write(j.masters, "/root/prod.age", j.backup, 0o600)
	s.write(j.masters, "/root/recovery.key", j.recoveryKey, 0o600)
	s.on(j.masters, typed(j.manual.restore))
	for _, command := range commands(j.manual.afterRestore) { // hactl status fails until all is healthy
		if command == "hactl status" {
			s.healthy("m1")
		} else {
			s.must("m1", typed(command))
		}
	}
}

func (s site) objectsAreBack() {
	s.healthy("m2")
	if got := s.must("m3", kubectl+"get secret word -o jsonpath={.data.word} | base64 -d"); got != "kept" {
		s.t.Errorf("the Secret has %q", got)
	}
	if got := s.must("m3", kubectl+"get configmap after-the-backup --ignore-not-found"); got != "" {
		s.t.Errorf("what was written after the backup is there: %s", got)
	}
}

func (j *journey) allIsBack(s site) {
	s.objectsAreBack()
	s.answers("m3", "first")
	if j.firstPod != "" {
		s.must("w1", "grep -q podwork /proc/"+j.firstPod+"/cmdline")
	}
	s.deploy("m2", "third")
	s.answers("m2", "third")
}

func (s site) ok(err error) {
	s.t.Helper()
	must.Do(s.t, err)
}

func (s site) read(h *hosts.Host, name string) []byte {
	s.t.Helper()
	return must.Get(h.ReadFile(s.t.Context(), name))(s.t)
}

// prints runs a script once. It must succeed, and print the words.
func (s site) prints(host, script, words string) {
	s.t.Helper()
	if !strings.Contains(s.must(host, script), words) {
		s.t.Fatalf("%s: %s: want %q", host, script, words)
	}
}

// says waits until a script succeeds and prints the words. It returns all that it printed.
// Use it to observe something that takes time, and prints for a command that must work at once.
func (s site) says(host, script, words string) (out string) {
	s.t.Helper()
	testwait.For(s.t, fmt.Sprintf("%q from %s on %s", words, script, host), patience, func() (err error) {
		if out, err = s.sh(host, script); err == nil && !strings.Contains(out, words) {
			err = errors.New(out)
		}
		return err
	})
	return strings.TrimSpace(out)
}

// tell logs the last messages of every host's units.
func tell(ctx context.Context, t *testing.T, lab *hosts.Lab) {
	for _, h := range lab.Hosts() {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		out, err := h.Exec(ctx, "journalctl", "--no-pager", "-o", "short-precise", "-n", "60", "-u", "hactl*", "-u", "kube*", "-u", "podmaster*", "-u", "writer")
		cancel()
		t.Logf("=== %s (%v)\n%s", h.Name(), err, out)
	}
	out, err := lab.Host(1).Exec(ctx, "sh", "-c", kubectl+"--request-timeout=10s get --all-namespaces nodes,pods -o wide")
	t.Logf("=== pods (%v)\n%s", err, out)
	out, err = lab.Host(1).Exec(ctx, "sh", "-c", whole.LogsScript(kubectl, "local-path-storage", "metallb-system", "traefik", "guestbook"))
	t.Logf("=== logs (%v)\n%s", err, out)
}
