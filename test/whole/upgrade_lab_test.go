//go:build lab

package whole

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/programs"
)

const everything = `nodeFailover: fence
addons:
  metrics: {enabled: false}
  storage: {enabled: true}
  ingress: {enabled: true}
  loadBalancer: {addresses: [` + address4 + `]}
  kube-proxy:
    patches:
      - target: {kind: DaemonSet, name: kube-proxy}
        patch: 'spec: {template: {metadata: {labels: {team: platform}}}}'
`

// kube-proxy gets a new version after the last API server is finalized, keeps its patch, and goes back with a rollback.
// A shop keeps its volumes, its address and its ingress, and no node fences itself.
func TestAddonsFollowAnUpgrade(t *testing.T) {
	const proxy = "registry.k8s.io/kube-proxy:"
	dir, old, err := programs.Find(t.Context(), programs.Between)
	site{t: t}.ok(err)
	_, young, err := programs.Find(t.Context(), programs.Kube)
	site{t: t}.ok(err)
	next, err := images.Upstream(proxy + young)
	site{t: t}.ok(err)
	s := prepared(t, Options{
		Spares: 1, Kubernetes: []string{"version: " + old, "binDir: /srv/kube"}, Config: everything, Images: next, Kubelet: programs.BetweenNode,
		Lab: hosts.Config{Binds: []hosts.Bind{{Source: dir, Target: "/opt/hactl/old"}}},
	})
	for _, m := range s.Masters {
		s.sh(m, "mkdir -p /srv/kube && ln -s /opt/hactl/old/* /srv/kube")
	}
	s.ok(s.Each(s.Masters, func(h *hosts.Host) error { return node.Watchdog(t.Context(), h) }))
	s.ok(s.Start(t.Context()))
	s.kubectl("run", "client", "--image="+images.BusyboxName, "--", "sleep", "3600")
	s.until("the Gateway API", func() error { return s.Apply(t.Context(), shop) })
	s.kubectl("rollout", "status", "--timeout", Patience.String(), "statefulset/shop")
	s.kubectl("exec", "shop-0", "--", "touch", "/data/order")
	for _, m := range s.Masters {
		s.says(`"seconds"`, "get", "node", m, "-o", "jsonpath={.metadata.annotations.hactl/fence}")
	}
	goOn := outage{site: s}.goOn("^httpd -f", s.Masters...)
	runs := func(version string) {
		t.Helper()
		want := strings.TrimSpace(strings.Repeat(proxy+version+" true ", len(s.Masters)))
		s.says(want, "get", "-n", "kube-system", "pods", "-l", "k8s-app=kube-proxy,team=platform",
			"-o", "jsonpath={range .items[*]}{.spec.containers[0].image} {.status.containerStatuses[0].ready} {end}")
		s.says("10.96.0.1", "exec", "client", "--", "nslookup", "-type=a", "kubernetes.default.svc.cluster.local")
		applications{s}.opens(address4)
		s.kubectl("exec", "shop-0", "--", "ls", "/data/order")
		goOn()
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

// The last release's default cluster gets this hactl, and with it node failover, while its pods go on.
func TestTheLastReleaseIsUpgradedUnderItsPods(t *testing.T) {
	const installed = "/usr/local/bin/hactl"
	ctx, releases := t.Context(), programs.Releases()
	dir, err := releases[len(releases)-1].Programs(ctx)
	site{t: t}.ok(err)
	s := prepared(t, Options{Workers: 1, MastersAsNodes: "schedulable", Lab: hosts.Config{Binds: []hosts.Bind{{Source: dir, Target: "/opt/hactl/old"}}}})
	run := func(host string, args ...string) (string, error) {
		return s.Exec(ctx, host, append([]string{"env", "HACTL_IGNORE_PREFLIGHT=DiskFsync", installed}, args...)...)
	}
	for _, name := range s.Names() {
		s.sh(name, "cp /opt/hactl/old/hactl /opt/hactl/old/podmaster /usr/local/bin; mkdir -p /srv/kube; ln -s /opt/hactl/kube/* /srv/kube")
	}
	s.ok(s.Each(s.Masters, func(h *hosts.Host) error {
		_, err := h.Exec(ctx, "sh", "-c", "echo 'kubernetes: {binDir: /srv/kube}' >>"+ConfigFile)
		if err == nil {
			_, err = run(h.Name(), "bootstrap")
		}
		return err
	}))
	s.must(run("w1", "join", "--worker", s.must(run("m1", "token", "create", "--worker"))))
	s.apply(clients)
	s.kubectl("rollout", "status", "--timeout", Patience.String(), "daemonset/client")
	goOn := outage{site: s}.goOn("^sleep 5353", s.Names()...)
	works := func() {
		t.Helper()
		s.ok(s.Await(ctx))
		for _, pod := range strings.Fields(s.kubectl("get", "pods", "-l", "app=client", "-o", "name")) {
			s.says("10.96.0.1", "exec", pod, "--", "nslookup", "-type=a", "kubernetes.default.svc.cluster.local")
		}
		s.says("w1", "top", "nodes", "w1")
		goOn()
	}

	t.Log(s.hactl("m1", "upgrade", "apply", "--hactl", "--canary", "0s", "--ignore", "Backup"))
	s.says("4 4", "get", "-n", "kube-system", "daemonset/coredns-node", "-o", "jsonpath={.status.desiredNumberScheduled} {.status.numberReady}")
	works() // the worker still has the old hactl
	s.sh("w1", "install "+hostcluster.Hactl+" "+installed)
	s.must(run("w1", "join", "--worker"))
	works()
	t.Log(s.hactl("m1", "status"))

	s.ok(s.PowerOff(ctx, "w1"))
	s.says(failover.Taint, "get", "node", "w1", "-o", "jsonpath={.spec.taints[*].key}")
}
