//go:build lab && matrix

package whole

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/kube/protect"
	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/programs"
)

// newSettings is what the last release did not know.
const newSettings = "security: {configMaps: strict}\nnodeFailover: fence\naddons: {" + storageAndIngress + ", loadBalancer: {addresses: [" + address4 + "]}}\n"

// aged is a cluster whose machines have hactl in /usr/local/bin, where an upgrade can replace it.
type aged struct{ site }

const installed = "/usr/local/bin/hactl"

func (a aged) run(host string, args ...string) (string, error) {
	return a.Exec(a.t.Context(), host, append([]string{"env", "HACTL_IGNORE_PREFLIGHT=DiskFsync", installed}, args...)...)
}

// configure adds to cluster.yaml, and applies it on all masters.
func (a aged) configure(fields string) {
	a.t.Helper()
	a.ok(a.Each(a.Masters, func(h *hosts.Host) error {
		_, err := h.Exec(a.t.Context(), "sh", "-c", `printf %s "$0" >>`+ConfigFile, fields)
		if err == nil {
			_, err = a.run(h.Name(), "bootstrap")
		}
		return err
	}))
}

// serves waits until the cluster is ready, and every node's pod can look a name up.
func (a aged) serves() {
	a.t.Helper()
	a.ok(a.Await(a.t.Context()))
	for pod := range strings.FieldsSeq(a.kubectl("get", "pods", "-l", "app=client", "-o", "name")) {
		a.says("10.96.0.1", "exec", pod, "--", "nslookup", "-type=a", "kubernetes.default.svc.cluster.local")
	}
	a.says("w1", "top", "nodes", "w1")
}

// A cluster of 0.3.0 gets this hactl, its new settings, and a newer Kubernetes, and is restored.
// No pod restarts meanwhile. The masters are schedulable, so that the machines which change most have users' pods.
func TestTheThirdReleaseIsUpgradedUnderItsPods(t *testing.T) {
	ctx, releases := t.Context(), programs.Releases()
	old := must.Get(releases[2].Programs(ctx))(t)
	next, version, err := programs.Find(ctx, programs.NextPatch(programs.Kube))
	must.Do(t, err)
	proxy := must.Get(images.Upstream("registry.k8s.io/kube-proxy:" + version))(t)
	later := must.Get(Images("apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.11}]\n" + newSettings))(t)
	later = slices.DeleteFunc(later, func(i images.Image) bool {
		return !slices.ContainsFunc([]string{"metallb", "traefik", "local-path", "busybox:1"}, func(name string) bool { return strings.Contains(i.Name, name) })
	})
	a := aged{prepared(t, Options{Workers: 1, Spares: 1, MastersAsNodes: "schedulable", Images: append(later, proxy...),
		Lab: hosts.Config{Binds: []hosts.Bind{
			{Source: old, Target: "/opt/hactl/old"}, {Source: next, Target: "/opt/hactl/next"},
		}}})}
	nodes := slices.Concat(a.Masters, a.Workers)
	for _, name := range nodes {
		a.sh(name, "cp /opt/hactl/old/hactl /opt/hactl/old/podmaster /usr/local/bin; mkdir -p /srv/kube; ln -s /opt/hactl/kube/* /srv/kube")
	}
	a.configure("kubernetes:\n  binDir: /srv/kube\n")
	a.must(a.run("w1", "join", "--worker", a.must(a.run("m1", "token", "create", "--worker"))))
	a.apply(clients)
	a.kubectl("rollout", "status", "--timeout", Patience.String(), "daemonset/client")
	clientsGoOn := outage{site: a.site}.goOn("^sleep 5353", nodes...)

	step := func(name string, do func(a aged)) {
		if t.Failed() {
			return
		}
		t.Run(name, func(t *testing.T) {
			a := aged{a.in(t)}
			do(a)
			a.serves()
		})
		clientsGoOn()
	}
	step("hactl on the masters, which brings DNS to every node", func(a aged) {
		a.t.Log(a.hactl("m1", "upgrade", "apply", "--hactl", "--canary", "0s", "--ignore", "Backup"))
		a.says("4 4", "get", "-n", "kube-system", "daemonset/coredns-node", "-o", "jsonpath={.status.desiredNumberScheduled} {.status.numberReady}")
	})
	step("hactl on the masters has narrowed the rights that nobody can depend on", func(a aged) {
		a.says("hactl-flannel", "get", "validatingadmissionpolicybinding", "-o", "name")
		a.says("<>LS0t", "get", "apiservice/v1beta1.metrics.k8s.io", "-o", "jsonpath=<{.spec.insecureSkipTLSVerify}>{.spec.caBundle}")
		a.succeeds("the warning about the other rights", "m1", "sh", "-c", installed+" status -o json | grep legacy-security")
		if bindings := a.kubectl("get", "validatingadmissionpolicybinding", "-o", "name"); strings.Contains(bindings, protect.Name) {
			a.t.Error("ConfigMaps are protected, although cluster.yaml does not say so")
		}
	})
	step("hactl on the worker, and the new settings", func(a aged) {
		a.sh("w1", "install "+hostcluster.Hactl+" "+installed)
		a.ok(a.Each(nodes, func(h *hosts.Host) error { return node.Watchdog(ctx, h) }))
		a.configure(newSettings)
		a.must(a.run("w1", "join", "--worker"))
		a.says(protect.Name, "get", "validatingadmissionpolicybinding", "-o", "name")
		for _, name := range nodes {
			a.says(`"seconds"`, "get", "node", name, "-o", "jsonpath={.metadata.annotations.hactl/fence}")
		}
		a.until("the Gateway API", func() error { return a.Apply(ctx, shop) })
		a.kubectl("rollout", "status", "--timeout", Patience.String(), "statefulset/shop")
		applications(a).opens(address4)
	})
	step("Kubernetes, under a shop with volumes, an address and an ingress", func(a aged) {
		defer outage{site: a.site}.goOn("^httpd -f", nodes...)()
		a.t.Log(a.must(a.run("m1", "upgrade", "apply", "--from", "/opt/hactl/next", "--canary", "0s", "--ignore", "Backup")))
		a.says("kube-proxy:"+version, "get", "-n", "kube-system", "daemonset/kube-proxy", "-o", "wide")
		a.kubectl("rollout", "status", "--timeout", Patience.String(), "-n", "kube-system", "daemonset/kube-proxy")
		applications(a).opens(address4)
	})
	step("a restore, in which no node fences itself", func(a aged) {
		shopGoesOn := outage{site: a.site}.goOn("^httpd -f", nodes...)
		a.must(a.run("m1", "backup", "save", "/shared/prod.age"))
		a.ok(a.Each(a.Masters, func(h *hosts.Host) error {
			_, err := a.run(h.Name(), "restore", "--yes", "--skip-test-restore", "/shared/prod.age")
			return err
		}))
		a.serves()
		applications(a).opens(address4)
		shopGoesOn()
	})
	if !t.Failed() {
		a.ok(a.PowerOff(ctx, "w1"))
		a.says(failover.Taint, "get", "node", "w1", "-o", "jsonpath={.spec.taints[*].key}")
	}
}

// A dual-stack cluster of 0.5.0 gets the filter. Its worker announces another address than it sends from.
func TestAnUpgradeDropsNoVXLANOfNodes(t *testing.T) {
	old := must.Get(programs.Releases()[4].Programs(t.Context()))(t)
	a := aged{prepared(t, Options{Masters: 1, Workers: 1, Spares: 1, DualStack: true, Config: "addons: {metrics: {enabled: false}}\n" + onlyAPI,
		Lab: hosts.Config{Binds: []hosts.Bind{{Source: old, Target: "/opt/hactl/old"}}}})}
	nodes := []string{"m1", "w1"}
	a.on(nodes, "cp /opt/hactl/old/hactl /opt/hactl/old/podmaster /usr/local/bin")
	a.configure("")
	a.must(a.run("w1", "join", "--worker", a.must(a.run("m1", "token", "create", "--worker"))))
	a.announceAnotherAddress("w1", "m1")
	a.startTarget()
	a.strangerReaches(true)
	addresses := strings.Fields(a.kubectl("get", "pod", "target", "-o", "jsonpath={.status.podIPs[*].ip}"))
	for i, address := range addresses {
		a.sh("m1", fmt.Sprintf("ping -c1 -W5 %s; systemd-run --unit ping%d ping -q -i 0.02 %[1]s", address, i))
	}

	a.on(nodes, "install "+hostcluster.Hactl+" "+installed)
	a.configure("")
	a.prints("m1", "filterVXLAN", "/opt/hactl/kube/kubectl --kubeconfig /etc/kubernetes/admin.conf -n kube-system get configmap hactl-nodes -o yaml")
	a.must(a.run("w1", "join", "--worker"))
	for _, node := range nodes {
		a.prints(node, "udp dport 8472", "nft list table inet hactl-vxlan")
	}
	for i, address := range addresses {
		a.sh("m1", fmt.Sprintf("ping -c1 -W5 %s; systemctl kill -s INT ping%d", address, i))
		a.prints("m1", "packets transmitted", fmt.Sprint("journalctl -o cat -u ping", i))
	}
	t.Log(a.sh("m1", "journalctl -o cat -u 'ping*'; nft list table inet hactl-vxlan"))
	a.nothingIsDropped(nodes...)
	a.strangerReaches(false)
}
