//go:build e2e && upgrade

package e2e

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// TestWarmScheduler has two real schedulers stand by: that of the master m1, and one with a configuration file
// under another podmaster, b.
func TestWarmScheduler(t *testing.T) {
	c := newCluster(t, "127.0.58.0")
	c.Masters, c.DropIn = 1, tempFile(t, "file.yaml", "kubernetes: {schedulerStandby: warm}")
	c.up(t)
	api := must.Get(c.Client())(t)
	api.TLS.InsecureSkipVerify = true // schedulers serve with their client certificate
	l := layout.Layout{Root: c.root("m1")}
	key := func(name string) string { return filepath.Join(l.PKI(), name) }
	singleton := func(args ...string) {
		c.must(t, slices.Concat([]string{"singleton"}, args, []string{"kube-scheduler", "--yes", "--root", l.Root})...)
	}
	signal := func(pid int, sig syscall.Signal) {
		must.Do(t, syscall.Kill(pid, sig))
	}
	addresses := map[string]string{"m1": c.first(), "b": c.Address(2)}
	startB := func(env ...string) *exec.Cmd {
		b := exec.Command(filepath.Join(c.Bin, "podmaster"), "--etcd-servers", "https://"+c.first()+":2379", "--key", "kube-scheduler", "--whoami", "b",
			"--etcd-cafile", key("etcd/ca.crt"), "--etcd-certfile", key("etcd/healthcheck-client.crt"), "--etcd-keyfile", key("etcd/healthcheck-client.key"),
			"--", filepath.Join(c.Bin, "kube/kube-scheduler"), "--leader-elect=false", "--bind-address="+addresses["b"],
			"--tls-cert-file="+key("scheduler.crt"), "--tls-private-key-file="+key("scheduler.key"), "--authorization-always-allow-paths=/readyz,/metrics",
			"--config="+tempFile(t, "file.yaml", "---\n{apiVersion: kubescheduler.config.k8s.io/v1, kind: KubeSchedulerConfiguration, clientConnection: {kubeconfig: "+l.Kubeconfig("scheduler")+"}}"))
		b.Env, b.Stderr, b.WaitDelay = env, t.Output(), time.Second
		must.Do(t, b.Start())
		t.Cleanup(func() { _ = b.Process.Kill(); _ = b.Wait() })
		return b
	}
	pids := func(who string) []int {
		all := processes(c.Dir, "kube-scheduler")
		others := processes(c.Dir, "kube-scheduler", "--bind-address="+addresses[who])
		return slices.DeleteFunc(all, func(pid int) bool { return slices.Contains(others, pid) })
	}
	// shows waits until a scheduler's page has want, and returns its PID.
	shows := func(who, page, want string) int {
		t.Helper()
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: api.TLS, DisableKeepAlives: true}, Timeout: 5 * time.Second}
		testwait.For(t, fmt.Sprintf("%s to show %q", who, want), time.Minute, func() error {
			return pageHas(client, "https://"+addresses[who]+":10259"+page, want)
		})
		return pids(who)[0]
	}
	// binds lets a pod be bound by a process that was running before.
	binds := func(who string, pid int) {
		t.Helper()
		must.Get(api.BindPod(t.Context()))(t)
		if got := shows(who, "/metrics", `result="scheduled"`); got != pid {
			t.Fatalf("%s schedules with pid %d, not with its standby %d", who, got, pid)
		}
	}
	gone := func(who string) {
		testwait.For(t, who+"'s scheduler to end", time.Minute, func() error {
			if left := pids(who); len(left) > 0 {
				return fmt.Errorf("%v", left)
			}
			return nil
		})
	}
	const warm, queued = "PODMASTER_WARM_SCHEDULER=true", `scheduler_pending_pods{queue="active"} 1`
	binds("m1", shows("m1", "/readyz", "ok"))

	t.Log("standbys see a pod and leave it alone, also under a frozen podmaster, and die with a killed one")
	singleton("pause")
	b := startB(warm)
	shows("b", "/readyz", "ok")
	signal(b.Process.Pid, syscall.SIGSTOP)
	const pods = "/api/v1/namespaces/default/pods"
	const pod = `{"metadata":{"name":"waits"},"spec":{"tolerations":[{"operator":"Exists"}],"containers":[{"name":"c","image":"none"}]}}`
	must.Do(t, api.Do(t.Context(), "POST", pods, pod, nil))
	shows("b", "/metrics", queued)
	signal(b.Process.Pid, syscall.SIGKILL)
	gone("b")
	m1 := shows("m1", "/metrics", queued)
	var waits struct{ Spec struct{ NodeName string } }
	if err := api.Do(t.Context(), "GET", pods+"/waits", "", &waits); err != nil || waits.Spec.NodeName != "" {
		t.Fatalf("bound to %q without a lease: %v", waits.Spec.NodeName, err)
	}
	singleton("resume")
	binds("m1", m1)

	t.Log("the scheduler is killed, and then the podmaster of its successor is frozen")
	b = startB(warm)
	standby := shows("b", "/readyz", "ok")
	signal(m1, syscall.SIGKILL)
	binds("b", standby)
	m1 = shows("m1", "/readyz", "ok")
	signal(b.Process.Pid, syscall.SIGSTOP)
	gone("b")
	binds("m1", m1)
	signal(b.Process.Pid, syscall.SIGKILL)
	_ = b.Wait()

	t.Log("a podmaster that does not know the variable, as after a rollback, takes over and hands back")
	b = startB("PODMASTER_LOG_LEVEL=info")
	testwait.For(t, "b to take over", time.Minute, func() error {
		_, err := c.Hactl(t.Context(), "singleton", "move", "kube-scheduler", "--to", "b", "--yes", "--root", l.Root)
		return err
	})
	binds("b", shows("b", "/readyz", "ok"))
	m1 = shows("m1", "/readyz", "ok")
	signal(b.Process.Pid, syscall.SIGTERM)
	binds("m1", m1)
}
