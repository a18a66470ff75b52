//go:build lab && matrix

package whole

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
)

// kube-proxy gets a new version after the last API server is finalized, keeps its patch, and goes back with a rollback.
func TestAddonsFollowAnUpgrade(t *testing.T) {
	const proxy = "registry.k8s.io/kube-proxy:"
	dir, old, err := programs.Find(t.Context(), programs.Between)
	must.Do(t, err)
	_, young, err := programs.Find(t.Context(), programs.Kube)
	must.Do(t, err)
	next := must.Get(images.Upstream(proxy + young))(t)
	s := prepared(t, Options{
		Kubernetes: []string{"version: " + old, "binDir: /srv/kube"}, Config: patchedProxy, Images: next, Kubelet: programs.BetweenNode,
		Lab: hosts.Config{Binds: []hosts.Bind{{Source: dir, Target: "/opt/hactl/old"}}},
	})
	for _, m := range s.Masters {
		s.sh(m, "mkdir -p /srv/kube && ln -s /opt/hactl/old/* /srv/kube")
	}
	s.ok(s.Start(t.Context()))
	s.kubectl("run", "client", "--image="+images.BusyboxName, "--", "sleep", "3600")
	runs := func(version string) {
		t.Helper()
		want := strings.TrimSpace(strings.Repeat(proxy+version+" true ", len(s.Masters)))
		s.says(want, "get", "-n", "kube-system", "pods", "-l", "k8s-app=kube-proxy,team=platform",
			"-o", "jsonpath={range .items[*]}{.spec.containers[0].image} {.status.containerStatuses[0].ready} {end}")
		s.says("10.96.0.1", "exec", "client", "--", "nslookup", "-type=a", "kubernetes.default.svc.cluster.local")
		s.until("a healthy cluster", func() error {
			_, err := s.Hactl(t.Context(), "m1", "status")
			return err
		})
	}
	runs(old)

	s.hactl("m1", "upgrade", "apply", "--from", "/opt/hactl/kube", "--steps", "2", "--canary", "0s", "--ignore", "Backup")
	runs(old)
	s.hactl("m1", "upgrade", "finalize", "--yes", "--canary", "0s", "--ignore", "Backup")
	runs(young)
	changed, err := time.Parse(time.RFC3339, s.kubectl("get", "-n", "kube-system", "controllerrevisions", "-l", "k8s-app=kube-proxy",
		"-o", "jsonpath={.items[?(@.revision==2)].metadata.creationTimestamp}"))
	s.ok(err)
	for _, m := range s.Masters {
		started, err := strconv.ParseInt(s.sh(m, `date +%s -d "$(systemctl show --value -p ExecMainStartTimestamp kube-apiserver)"`), 10, 64)
		s.ok(err)
		if changed.Unix() < started {
			t.Errorf("kube-proxy was upgraded at %v, before the API server of %s (%v)", changed, m, time.Unix(started, 0))
		}
	}

	s.hactl("m2", "upgrade", "rollback", "--yes", "--ignore", "Emulation")
	runs(old)
	s.says("restarts: 0", "get", "pod", "client", "-o", "jsonpath=restarts: {.status.containerStatuses[0].restartCount}")
}

// Static pods go to the next minor release, and back.
func TestStaticPodsAreUpgraded(t *testing.T) {
	dir, old, err := programs.Find(t.Context(), programs.Between)
	must.Do(t, err)
	_, young, err := programs.Find(t.Context(), programs.Kube)
	must.Do(t, err)
	s := inStaticPods(t, Options{
		Kubernetes: []string{"version: " + old}, Kubelet: programs.BetweenNode,
		Lab: hosts.Config{Binds: []hosts.Bind{{Source: dir, Target: "/opt/hactl/old"}}},
	}, "/opt/hactl/old")
	defer s.logPods()
	runs := func(version string) {
		s.awaitPods()
		for program, host := range map[string]string{apiServer: "m2", scheduler: s.holder(scheduler)} {
			if got := s.sh(host, "/proc/"+s.pid(host, program)+"/exe --version"); !strings.HasSuffix(got, version) {
				s.t.Errorf("%s on %s is %s, want %s", program, host, got, version)
			}
		}
	}
	s.measure("upgrade", func() {
		s.hactl("m1", "upgrade", "apply", "--from", "/opt/hactl/kube", "--canary", "0s", "--ignore", "Backup")
	})
	runs(young)
	s.measure("rollback", func() { s.hactl("m1", "upgrade", "rollback", "--yes") })
	runs(old)
}
