//go:build lab

package packages

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/testwait"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/node"
)

const kubectl = "/opt/hactl/kube/kubectl --kubeconfig /etc/kubernetes/admin.conf "

// journey is a cluster of three masters and a worker, and what its owner keeps elsewhere.
type journey struct {
	manual  manual
	masters []*hosts.Host
	worker  *hosts.Host
	image   string

	backup, recoveryKey []byte
	firstPod            string // its process on the worker
}

// TestJourney is the life of a cluster as its owner knows it, from the packages to a restore after
// the loss of all masters. It takes its commands from the pages of the manual.
func TestJourney(t *testing.T) {
	cfg := hosts.Config{
		Names: []string{"m1", "m2", "m3", "w1"}, Packages: []string{"apt"},
		Binds: []hosts.Bind{{Source: packages(t, clone(t), "hactl,hactl-kube"), Target: "/srv/now"}},
	}
	if err := node.Equip(t.Context(), &cfg); err != nil {
		t.Fatal(err)
	}
	image, err := node.Image(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	lab, err := hosts.Up(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		if t.Failed() {
			tell(ctx, t, lab)
		}
		if err := lab.Down(ctx); err != nil {
			t.Error(err)
		}
	})
	j := &journey{manual: readManual(t), masters: lab.Hosts()[:3], worker: lab.Host(4), image: image}

	for _, step := range []struct {
		name string
		do   func(site)
	}{
		{"packages", j.install},
		{"a cluster", j.bootstrap},
		{"a pod", j.firstWorker},
		{"a master loses power", j.powerCut},
		{"a backup", j.save},
		{"all masters are lost", j.totalLoss},
		{"restore", j.restore},
	} {
		if !t.Run(step.name, site{Lab: lab}.in(step.do)) {
			return
		}
	}
}

// typed returns a block of the manual as a script, run in the directory of the packages. All hosts
// share one disk, whose speed says nothing about any of them.
func typed(block string) string {
	return "set -e; cd /srv/now; export DEBIAN_FRONTEND=noninteractive HACTL_IGNORE_PREFLIGHT=DiskFsync\n" +
		strings.ReplaceAll(block, "apt install ", "apt install --yes ")
}

func (j *journey) install(s site) { s.on(j.masters, typed(j.manual.installMaster)) }

func (j *journey) bootstrap(s site) {
	configure := j.manual.configure
	for i, h := range j.masters {
		configure = strings.ReplaceAll(configure, fmt.Sprintf("10.0.0.%d}", 11+i), fmt.Sprintf("%s}", h.Address()))
	}
	s.must("m1", typed(configure))
	for _, name := range []string{"/etc/hactl/cluster.yaml", "/etc/hactl/token"} { // the hosts have no SSH
		s.write(j.masters[1:], name, s.read(j.masters[0], name), 0o600)
	}
	s.on(j.masters, typed(j.manual.bootstrap))
	s.healthy("m1")
	s.must("m1", typed(j.manual.useKubectl+"kubectl create secret generic word --from-literal=word=kept"))
}

func (j *journey) firstWorker(s site) {
	if err := node.Install(s.t.Context(), j.worker, node.Options{Image: j.image, Worker: true}); err != nil {
		s.t.Fatal(err)
	}
	s.must("w1", typed(j.manual.installWorker))
	token := s.must("m1", "exec 2>/dev/null\n"+typed(j.manual.workerToken))
	s.must("w1", typed("export HACTL_IGNORE_PREFLIGHT=Forwarding\n"+strings.ReplaceAll(j.manual.join, "TOKEN", token)))
	j.deploy(s, "m1", "first")
	j.firstPod = s.must("w1", "pgrep -f '^/podwork serve'")
}

// The master with the scheduler is lost. The others start a new pod, and it returns by itself.
func (j *journey) powerCut(s site) {
	var lost, other *hosts.Host
	testwait.For(s.t, "a master with the scheduler", patience, func() error {
		for i, h := range j.masters {
			if _, err := s.sh(h.Name(), "pgrep -x kube-scheduler"); err == nil {
				lost, other = h, j.masters[(i+1)%len(j.masters)]
				return nil
			}
		}
		return errors.New("none runs it")
	})
	if err := lost.PowerOff(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	s.says(other.Name(), "hactl status; echo exit $?", "exit 4")
	s.says(other.Name(), kubectl+"get --raw /readyz", "ok")
	j.deploy(s, other.Name(), "second")
	if err := lost.PowerOn(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	s.healthy(lost.Name())
	s.answers(lost.Name(), "first")
}

func (j *journey) save(s site) {
	s.must("m1", typed(j.manual.save))
	s.must("m1", typed(j.manual.verify))
	j.backup, j.recoveryKey = s.read(j.masters[0], "/root/prod.age"), s.read(j.masters[0], "/root/recovery.key")
	s.must("m1", kubectl+"create configmap after-the-backup")
}

func (j *journey) totalLoss(s site) {
	for _, h := range j.masters {
		if err := h.Erase(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
	}
	for _, h := range j.masters {
		if err := h.PowerOn(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
	}
	s.on(j.masters, "! ls -d /etc/hactl /etc/kubernetes /var/lib/hactl /var/backups/hactl /usr/bin/hactl 2>/dev/null | grep .")
}

// Empty machines get the packages, the backup and its key. Nobody touches the worker.
func (j *journey) restore(s site) {
	j.install(s)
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
	s.healthy("m2")

	if got := s.must("m3", kubectl+"get secret word -o jsonpath={.data.word} | base64 -d"); got != "kept" {
		s.t.Errorf("the Secret has %q", got)
	}
	if got := s.must("m3", kubectl+"get configmap after-the-backup --ignore-not-found"); got != "" {
		s.t.Errorf("what was written after the backup is there: %s", got)
	}
	s.answers("m3", "first")
	s.must("w1", "grep -q podwork /proc/"+j.firstPod+"/cmdline")
	j.deploy(s, "m2", "third")
}

// deploy creates a Deployment, which takes the controller manager, the scheduler and a kubelet, and
// waits until its pod answers.
func (j *journey) deploy(s site, master, name string) {
	s.t.Helper()
	ours := strings.NewReplacer("web", name, "--image=nginx", "--image="+node.ImageName+" -- /podwork serve :8080")
	s.must(master, typed(j.manual.useKubectl+ours.Replace(j.manual.deploy)))
	s.answers(master, name)
}

func (s site) read(h *hosts.Host, name string) []byte {
	s.t.Helper()
	data, err := h.ReadFile(s.t.Context(), name)
	if err != nil {
		s.t.Fatal(err)
	}
	return data
}

// answers waits until a Deployment's pod answers on the worker, and a master can read its log.
func (s site) answers(master, name string) {
	s.t.Helper()
	address := s.says(master, kubectl+"get pods -l app="+name+" -o 'jsonpath={.items[0].status.podIP}'", "10.")
	s.says("w1", `timeout 5 bash -c "exec 3<>/dev/tcp/`+address+`/8080; printf 'GET / HTTP/1.0\r\n\r\n' >&3; cat <&3"`, "this is "+name)
	s.says(master, kubectl+"logs deployment/"+name, " serves")
}

// says waits until a script succeeds and prints the words. It returns all that it printed.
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
		out, err := h.Exec(ctx, "journalctl", "--no-pager", "-o", "short-precise", "-n", "60", "-u", "hactl*", "-u", "kube*", "-u", "podmaster*")
		cancel()
		t.Logf("=== %s (%v)\n%s", h.Name(), err, out)
	}
}
