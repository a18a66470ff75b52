//go:build lab

package whole

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	kubeimages "github.com/hactl/hactl/internal/kube/images"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
)

const (
	apiServer   = "kube-apiserver"
	scheduler   = "kube-scheduler"
	controllers = "kube-controller-manager"
	manifests   = "/etc/kubernetes/manifests/"
)

const patchedProxy = `addons:
  metrics: {enabled: false}
  kube-proxy:
    patches:
      - target: {kind: DaemonSet, name: kube-proxy}
        patch: 'spec: {template: {metadata: {labels: {team: platform}}}}'
`

// inStaticPods returns a cluster with supervisor: kubelet, whose Kubernetes is from that directory of its hosts.
func inStaticPods(t *testing.T, o Options, binaries string) site {
	t.Helper()
	o.Kubernetes = append(o.Kubernetes, "binDir: /srv/kube")
	o.Config = "supervisor: kubelet\n" + o.Config + patchedProxy + "  dns: {enabled: false}\n"
	s := prepared(t, o)
	for _, m := range s.Masters {
		// The kubelet pauses between restarts as long as on real machines.
		s.sh(m, "mkdir -p /srv/kube && ln -s "+binaries+"/* /srv/kube; sed -i /crashLoopBackOff/d /etc/hactl/kubelet.yaml")
	}
	defer s.logPods()
	s.measure("bootstrap", func() { s.ok(s.Bootstrap(t.Context(), s.Masters...)) })
	s.awaitPods()
	return s
}

// podStep is a step that leaves all static pods ready.
func (s site) podStep(name string, do func(site)) {
	s.step(name, func(s site) {
		do(s)
		s.awaitPods()
	})
}

// useStaticPods has what needs several masters. It does not rely on m3's address.
func useStaticPods(s site) {
	defer s.logPods()
	s.podStep("switch", func(s site) { s.switchSupervisor("kubelet") })
	s.podStep("failover", site.failovers)
	s.podStep("node", site.nodeFaults)
	s.podStep("stopped", site.kubeletStopped)
	s.podStep("image", site.imageMissing)
	s.podStep("drill", site.drillPods)
	s.podStep("maintenance", site.maintainPods)
	s.step("leave", site.leaveInPods)
}

// TestStaticPodsOfOneMaster creates a cluster with static pods, and has what each master does by itself.
func TestStaticPodsOfOneMaster(t *testing.T) {
	next, version, err := programs.Find(t.Context(), programs.NextPatch(programs.Kube))
	must.Do(t, err)
	proxy := must.Get(images.Upstream("registry.k8s.io/kube-proxy:" + version))(t)
	s := inStaticPods(t, Options{
		Masters: 1, Config: onlyAPI, Images: proxy, Lab: hosts.Config{Binds: []hosts.Bind{{Source: next, Target: "/opt/hactl/next"}}},
	}, "/opt/hactl/kube")
	defer s.logPods()
	s.podStep("pods", site.looksLikeKubeadm)
	s.podStep("renewal", site.renewInPods)
	s.podStep("upgrade", func(s site) {
		s.hactl("m1", "upgrade", "apply", "--yes", "--from", "/opt/hactl/next", "--canary", "0s", "--ignore", "Backup")
		s.ends("/proc/"+s.pid("m1", apiServer)+"/exe --version", version)
		s.says(version, "get", "-n", "kube-system", "pods", "-l", "k8s-app=kube-proxy,team=platform", "-o", "jsonpath={..image}")
	})
	s.step("manifest", site.manifestEdited)
	s.step("rotation", site.rotateInPods)
	s.step("restore", site.restoreInPods)
	s.podStep("power", site.allLosePower)
	s.podStep("stale", site.stalePodWithoutAPI)
	s.step("switch", func(s site) { s.switchSupervisor("systemd") })
}

// logPods shows the wrappers' messages and the ends of the pods' logs, if the test has failed.
func (s site) logPods() {
	if !s.t.Failed() {
		return
	}
	for _, m := range s.Masters {
		out, err := s.Exec(s.t.Context(), m, "bash", "-c", "journalctl -o short-precise -n 40 -u kube-apiserver -u 'podmaster@*'; "+
			"journalctl -o short-precise -u kubelet | grep -v 'register mirror' | tail -n 40; ls -l "+manifests+"; tail -n 4 /var/log/pods/*/kube-{api,s,c}*/*.log")
		s.t.Logf("=== %s (%v)\n%s", m, err, out)
	}
}

func (s site) measure(what string, f func()) {
	s.t.Helper()
	began := time.Now()
	f()
	s.t.Logf("measure: %s: %.1fs", what, time.Since(began).Seconds())
}

// awaitPods waits until the cluster is healthy, and has exactly its static pods, all ready.
func (s site) awaitPods() {
	s.t.Helper()
	s.until("the static pods", func() error {
		if _, err := s.Report(s.t.Context(), "m1"); err != nil {
			return err
		}
		var want string
		for _, m := range s.Masters {
			want += apiServer + "-" + m + " true "
		}
		want += fmt.Sprintf("%s-%s true %s-%s true ", controllers, s.holder(controllers), scheduler, s.holder(scheduler))
		got, err := s.Kubectl(s.t.Context(), "get", "-n", "kube-system", "pods", "-l", "tier=control-plane",
			"-o", "jsonpath={range .items[*]}{.metadata.name} {.status.containerStatuses[0].ready} {end}")
		if got != want {
			err = errors.Join(err, fmt.Errorf("%q, want %q", got, want))
		}
		return err
	})
}

// holder waits until the status names the master that has a singleton's lease.
func (s site) holder(name string) (host string) {
	s.t.Helper()
	s.until("a holder of "+name, func() error {
		r, err := s.Report(s.t.Context(), "m1") // also that of a cluster that is not healthy
		for _, singleton := range r.Singletons {
			if host = singleton.Holder; singleton.Name == name && host != "" {
				return nil
			}
		}
		s.t.Logf("the status has no holder of %s: %v", name, err)
		return errors.New("there is none")
	})
	return host
}

// pid returns the process of one of Kubernetes' components on a host; empty: there is none.
func (s site) pid(host, program string) string {
	s.t.Helper()
	return s.sh(host, processes("^/[^ ]*/kube/"+program+" ")+" | cut -d ' ' -f 1")
}

// processes returns a command for sh that lists the matching processes, but not the API server with which an agent tests a backup.
func processes(pattern string) string {
	return "set -o pipefail; { pgrep -af '" + pattern + "' || test $? = 1; } | sed '/--etcd-servers=unix:/d'"
}

func (s site) mainPID(host, unit string) string {
	s.t.Helper()
	return s.sh(host, "systemctl show --value -p MainPID "+unit)
}

// untilGone returns a command for sh that waits until a process has ended, and fails after Patience.
func untilGone(pid string) string {
	return fmt.Sprintf("while test -e /proc/%s; do test $SECONDS -lt %.0f; sleep 0.02; done", pid, Patience.Seconds())
}

// replaced waits until another API server than that process is ready on a host.
func (s site) replaced(host, pid string) {
	s.t.Helper()
	s.succeeds("a new API server on "+host, host, "bash", "-ec", fmt.Sprintf(
		"test ! -e /proc/%s; curl -fsS -m 1 --cacert /etc/kubernetes/pki/ca.crt https://%s:6444/readyz", pid, s.host(host).Address()))
}

// schedules waits until a scheduler has dealt with a new pod.
func (s site) schedules() {
	s.t.Helper()
	cfg := must.Get(s.REST(s.t.Context(), "m1"))(s.t)
	pods := kubernetes.NewForConfigOrDie(cfg).CoreV1().Pods("default")
	pod, err := pods.Create(s.t.Context(), &corev1.Pod{
		GenerateName: "nowhere-",
		Spec:         corev1.PodSpec{NodeSelector: map[string]string{"no": "node"}, Containers: []corev1.Container{{Name: "c", Image: kubeimages.Pause}}},
	}, metav1.CreateOptions{})
	s.ok(err)
	s.until("a scheduler", func() error {
		now, err := pods.Get(s.t.Context(), pod.Name, metav1.GetOptions{})
		if err == nil && len(now.Status.Conditions) == 0 {
			err = errors.New("the pod has no condition")
		}
		return err
	})
	s.ok(pods.Delete(s.t.Context(), pod.Name, metav1.DeleteOptions{}))
}

func (s site) healthy() {
	s.t.Helper()
	s.until("a healthy cluster", func() error {
		_, err := s.Report(s.t.Context(), "m1")
		return err
	})
}

func (s site) looksLikeKubeadm() {
	s.t.Logf("kubectl get pods -n kube-system -l tier=control-plane\n%s", s.kubectl("get", "pods", "-n", "kube-system", "-l", "tier=control-plane"))
	for _, name := range []string{apiServer, controllers, scheduler} {
		s.says(".go:", "logs", "-n", "kube-system", "-l", "tier=control-plane,component="+name)
	}
	host := s.holder(scheduler)
	proc := "/proc/" + s.pid(host, scheduler)
	if got := s.sh(host, "cd "+proc+"/root/etc/kubernetes; test -s scheduler.conf; cat pki/ca.key admin.conf; grep CapEff "+proc+"/status"); got != "CapEff:\t0000000000000000" {
		s.t.Errorf("the scheduler has keys or capabilities: %.20q", got)
	}
	pid := s.pid("m1", apiServer)
	s.sh("m1", "test -s /var/log/hactl/audit.log")
	s.hactl("m1", "bootstrap")
	r := must.Get(s.Report(s.t.Context(), "m1"))(s.t)
	if got := fmt.Sprintf("%+v", r.Masters[0].Processes); !strings.Contains(got, "MainPID:"+pid+" ") {
		s.t.Errorf("the status lacks the API server's process %s, or bootstrap has restarted it: %s", pid, got)
	}
}

// failovers prints how long the API server and the scheduler are away. Each fault hits another container
// than those before, whose restart the kubelet would delay.
func (s site) failovers() {
	for _, f := range []struct{ host, signal string }{{"m1", "KILL"}, {"m2", "STOP"}} {
		pid := s.pid(f.host, apiServer)
		s.measure("API server, SIG"+f.signal, func() {
			s.sh(f.host, "kill -"+f.signal+" "+pid)
			s.replaced(f.host, pid)
		})
		s.healthy()
	}
	const unit = "podmaster@" + scheduler
	for _, f := range []struct{ what, script string }{
		{"scheduler, SIGKILL", "kill -KILL $program"},
		{"its lease handed over", "systemctl restart --no-block " + unit},
	} {
		s.schedules()
		host := s.holder(scheduler)
		pid := s.pid(host, scheduler)
		script := fmt.Sprintf("program=%s; %s; %s", pid, f.script, untilGone(pid))
		s.measure(f.what, func() {
			s.sh(host, script)
			s.schedules()
		})
		s.healthy()
	}
}

func (s site) switchSupervisor(to string) {
	s.edit("/^supervisor:/d; 2a supervisor: " + to)
	for _, m := range s.Masters {
		root := s.sh(m, "ls /proc/"+s.pid(m, apiServer)+"/root "+manifests)
		if pod := to == "kubelet"; strings.Contains(root, "podmaster") != pod || strings.Contains(root, "hactl-kube") != pod {
			s.t.Fatalf("with %s, the API server's root and the manifests on %s are:\n%s", to, m, root)
		}
	}
	s.schedules()
	s.healthy()
}

// nodeFaults kills and freezes the kubelet and containerd, which costs no container.
func (s site) nodeFaults() {
	for _, f := range []struct{ host, unit, signal string }{
		{"m1", "kubelet", "KILL"}, {"m2", "kubelet", "STOP"}, {"m1", "containerd", "KILL"}, {"m3", "containerd", "STOP"},
	} {
		server, pid := s.pid(f.host, apiServer), s.mainPID(f.host, f.unit)
		s.measure(f.unit+", SIG"+f.signal, func() {
			s.sh(f.host, "kill -"+f.signal+" "+pid)
			s.until("a new "+f.unit, func() error {
				if now := s.mainPID(f.host, f.unit); now == pid || now == "0" {
					return errors.New("process " + now)
				}
				return nil
			})
		})
		s.says(".go:", "logs", "-n", "kube-system", "--tail=5", apiServer+"-"+f.host)
		if now := s.pid(f.host, apiServer); now != server {
			s.t.Errorf("after SIG%s of %s, the API server is process %q instead of %s", f.signal, f.unit, now, server)
		}
	}
}

// fencedWithoutKubelet takes the lease from a master whose kubelet and runtime cannot stop anything.
func (s site) fencedWithoutKubelet(host string) {
	s.sh(host, "systemctl disable --now kubelet; systemctl stop containerd; kill -STOP "+s.mainPID(host, "podmaster@"+controllers))
	defer s.sh(host, "systemctl start containerd")
	s.until("a controller manager on another master", func() error {
		if !slices.ContainsFunc(s.Masters, func(m string) bool { return m != host && s.pid(m, controllers) != "" }) {
			return errors.New("there is none")
		}
		return nil
	})
	if pid := s.pid(host, controllers); pid != "" {
		s.t.Errorf("the one on %s still runs, as process %s", host, pid)
	}
}

// kubeletStopped gives a lease to a master that can start no pod, and has hactl bootstrap repair that master.
func (s site) kubeletStopped() {
	host := s.holder(controllers)
	other := s.Masters[(slices.Index(s.Masters, host)+1)%3]
	if s.holder(scheduler) == host {
		s.hactl(other, "singleton", "move", "--yes", "--to", other, scheduler)
	}
	s.fencedWithoutKubelet(host)
	s.sh(host, "systemctl restart --no-block "+apiServer)
	s.measure("a lease on a master without a kubelet", func() {
		out, err := s.Hactl(s.t.Context(), other, "singleton", "move", "--yes", "--to", host, scheduler)
		s.t.Log(out, err) // it may notice that the scheduler does not start
		s.succeeds("the lease to move on", host, "sh", "-c", "journalctl -u podmaster@"+scheduler+" | grep -q 'lease is handed over.*kubelet has not started'")
		s.schedules()
	})
	s.measure("bootstrap without a kubelet", func() { s.hactl(host, "bootstrap") })
	s.sh(host, "systemctl is-enabled kubelet")
}

// manifestEdited lets the kubelet see an edited manifest.
func (s site) manifestEdited() {
	const file = manifests + "hactl-" + apiServer + ".json"
	pid := s.pid("m1", apiServer)
	s.sh("m1", fmt.Sprintf("kill -STOP %[1]s; sed -i s/allow-privileged=true/allow-privileged=false/ %s; %s; kill -CONT %[1]s",
		s.mainPID("m1", apiServer), file, untilGone(pid)))
	s.replaced("m1", pid)
	s.sh("m1", "grep -q allow-privileged=true "+file+" && grep -q allow-privileged=true /proc/"+s.pid("m1", apiServer)+"/cmdline")
	s.healthy()
}

// imageMissing restarts an API server whose node has lost the image, and cannot pull it for a while.
func (s site) imageMissing() {
	const mirrors = "/etc/containerd/certs.d"
	pid := s.pid("m2", apiServer)
	s.sh("m2", "mv "+mirrors+"{,.away}; ctr -n k8s.io images rm $(ctr -n k8s.io images ls -q | grep -e /pause -e ^sha256); systemctl restart --no-block "+apiServer)
	back := "test -e " + mirrors + " || mv " + mirrors + "{.away,}"
	defer s.sh("m2", back)
	s.until("the status and the kubelet to say so", func() error {
		if _, err := s.Report(s.t.Context(), "m1"); !strings.Contains(fmt.Sprint(err), "kube-apiserver of m2 is starting") {
			return fmt.Errorf("it says: %w", err)
		}
		_, err := s.Exec(s.t.Context(), "m2", "sh", "-c", "journalctl -u kubelet | grep -q 'failed to pull image.*pause'")
		return err
	})
	s.schedules()
	s.sh("m2", back)
	s.replaced("m2", pid)
}

func (s site) drillPods() {
	host := s.holder(scheduler)
	pid := s.pid(host, scheduler)
	s.t.Log(s.hactl("m2", "drill", "run", "--yes", "--on", host, "--report", "/tmp/drill.html", "freeze-program"))
	if s.pid(host, scheduler) == pid {
		s.t.Error("the drill has not hit the pod, or nothing has ended it")
	}
}

// allLosePower has the kubelets start the API servers without an API, with the singletons' old manifests.
func (s site) allLosePower() {
	s.ok(s.PowerOff(s.t.Context(), s.Masters...))
	s.measure("all masters boot", func() {
		s.ok(s.PowerOn(s.t.Context(), s.Masters...))
		s.healthy()
	})
	s.schedules()
}

// stalePodWithoutAPI starts the only API server on a kubelet that has an older pod of that name, which it will not
// remove before it has reached an API server.
func (s site) stalePodWithoutAPI() {
	const file = manifests + "hactl-" + apiServer + ".json"
	pid := s.pid("m1", apiServer)
	s.sh("m1", "sed s/250m/251m/ "+file+" >/root/stale.json")
	s.sh("m1", "systemctl stop "+apiServer)
	s.sh("m1", "systemctl stop kubelet; cp /root/stale.json "+file+"; systemctl start kubelet")
	s.measure("a pod starts without an API", func() {
		s.succeeds("the older pod", "m1", "pgrep", "-f", "^/podmaster __pod-entry .*/"+apiServer+" ")
	})
	s.measure("an older pod in the way", func() {
		s.sh("m1", "systemctl start --no-block "+apiServer)
		s.replaced("m1", pid)
	})
	s.measure("the usual name again", func() {
		// A kubelet that has failed for so long would only try again after up to a minute.
		s.sh("m1", "systemctl restart kubelet")
		s.sh("m1", "systemctl restart "+apiServer)
	})
}

// leftOf returns the control plane's processes and manifests on a host.
func (s site) leftOf(host string) string {
	s.t.Helper()
	return s.sh(host, processes("^(/[^ ]*/kube/kube-|[^ ]*podmaster __pod)")+"; ls "+manifests)
}

func (s site) maintainPods() {
	host := s.holder(scheduler)
	s.hactl("m1", "maintenance", "begin", "--yes", host)
	if left := s.leftOf(host); left != "" {
		s.t.Errorf("in maintenance, %s has:\n%s", host, left)
	}
	s.schedules()
	s.hactl("m1", "maintenance", "end", "--yes", host)
}

// renewInPods shows that a running pod sees new certificates.
func (s site) renewInPods() {
	pid := s.pid("m1", apiServer)
	served := func() string {
		c := must.Get(s.DialContext(s.t.Context(), "tcp", fmt.Sprintf("%s:6444", s.Host(1).Address())))(s.t)
		client := tls.Client(c, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // it only looks at the certificate
		defer client.Close()
		s.ok(client.HandshakeContext(s.t.Context()))
		return client.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	old := served()
	s.hactl("m1", "cert", "renew", "--yes", "--new-keys")
	s.until("the new certificate", func() error {
		if served() == old {
			return errors.New("the API server has the old one")
		}
		return nil
	})
	if now := s.pid("m1", apiServer); now != pid {
		s.t.Errorf("the API server is process %q instead of %s", now, pid)
	}
}

func (s site) leaveInPods() {
	cursor := s.sh("m3", "journalctl -q -n 0 --show-cursor | sed 's/.*cursor: //'")
	s.hactl("m3", "leave", "--yes")
	if said := s.sh("m3", "journalctl -u "+apiServer+" --after-cursor '"+cursor+"'"); strings.Contains(said, "process has ended") || !strings.Contains(said, "Stopped") {
		s.t.Errorf("the API server was not stopped gracefully:\n%s", said)
	}
	if left := s.leftOf("m3"); left != "" {
		s.t.Errorf("after leave:\n%s", left)
	}
	s.hactl("m3", "reset", "--yes")
	if left := s.leftOf("m3") + s.sh("m3", "ctr -n k8s.io containers ls -q; pgrep -ax 'kubelet|hactl|podmaster' || test $? = 1"); left != "" {
		s.t.Errorf("after reset:\n%s", left)
	}
	s.schedules()
}

func (s site) rotateInPods() {
	pid := s.pid("m1", apiServer)
	s.measure("rotate-sa", func() { s.hactl("m1", "cert", "rotate-sa", "--yes", "--at-once") })
	s.replaced("m1", pid)
	s.kubectl("create", "token", "default")
}

func (s site) restoreInPods() {
	s.kubectl("create", "configmap", "before")
	s.sh("m1", "/opt/hactl/bin/hactl backup save /root/backup.age")
	s.kubectl("create", "configmap", "after")
	s.hactl("m1", "restore", "--yes", "/root/backup.age")
	if got := s.says("before", "get", "configmaps"); strings.Contains(got, "after") {
		s.t.Errorf("after the restore:\n%s", got)
	}
}
