//go:build lab && cilium

package packages

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/whole"
)

// TestCilium follows the recipe in docs/workers.md on three bare machines, first without kube-proxy, so that none of
// its rules can help, and then with it. It prints what a pod notices when a master loses power.
func TestCilium(t *testing.T) {
	source, version, err := programs.CiliumSource(t.Context())
	must.Do(t, err)
	helm := must.Get(programs.Conda(t.Context(), "kubernetes-helm", "4.2.0"))(t)
	own := must.Get(images.Cilium(t.Context()))(t)
	cfg := hosts.Config{ // the journey's hosts, of which w1 stays empty
		Names: []string{"m1", "m2", "m3", "w1", "desk"}, Packages: []string{"openssh-client", "openssh-server", "sudo"},
		NspawnArgs: []string{"--system-call-filter=perf_event_open"},
		Binds: []hosts.Bind{
			{Source: allPackages(t), Target: "/srv/now"},
			{Source: filepath.Join(source, "install", "kubernetes", "cilium"), Target: "/srv/cilium"},
			{Source: filepath.Join(helm, "bin", "helm"), Target: "/usr/local/bin/helm"},
		},
	}
	node.EquipMachines(&cfg)
	s := boot(t, cfg)
	j := &journey{manual: readManual(t), masters: s.Hosts()[:3]}
	t.Cleanup(func() {
		if t.Failed() {
			out, err := s.Host(1).Exec(context.WithoutCancel(t.Context()), "sh", "-c", whole.LogsScript(kubectl, "kube-system", "default")+"\n"+
				kubectl+"--request-timeout=10s -n kube-system logs -l k8s-app=cilium --all-containers --ignore-errors --prefix --tail=20")
			t.Logf("=== logs (%v)\n%s", err, out)
		}
	})
	before := kernelSettings(s)
	s.walk([]step{
		{"images", func(s site) { s.serve(append(append(clusterImages(s, ""), podclients()), own...)...) }},
		{"machines", func(s site) { j.allowBPF(s); j.trustedDesk(s) }},
		{"the recipe", func(s site) { j.ciliumRecipe(s, version) }},
		{"Cilium stays within its hosts", func(s site) {
			s.on(j.masters, "set -e; root=$(stat -c %i /run/cilium/cgroupv2); test $root = $(stat -c %i /sys/fs/cgroup); test $root != 1")
			if after := kernelSettings(s); after != before {
				s.t.Errorf("the machine had the settings %q, and has %q", before, after)
			}
		}},
		{"without kube-proxy", func(s site) { j.ciliumWorks(s, "True", 0) }},
		{"without kube-proxy, a master loses power", j.ciliumPowerCut},
		{"the master returns", func(s site) {
			s.ok(s.Heal(s.t.Context()))
			s.ok(j.masters[2].PowerOn(s.t.Context()))
			s.healthy("m3")
			j.podsTalk(s)
		}},
		{"the recipe with kube-proxy", func(s site) {
			s.must("desk", atDesk("sed -i /^kubeProxyReplacement:/d cilium.yaml; sed -i '/^  kube-proxy:/d' cluster.yaml\n"+j.manual.apply))
		}},
		{"with kube-proxy", func(s site) { j.ciliumWorks(s, "False", 3) }},
		{"with kube-proxy, a master loses power", j.ciliumPowerCut},
	})
}

// kernelSettings returns the settings of the whole machine that Cilium's agent would change.
func kernelSettings(s site) (all string) {
	for _, name := range []string{"timer_migration", "unprivileged_bpf_disabled"} {
		all += string(must.Get(os.ReadFile("/proc/sys/kernel/" + name))(s.t))
	}
	return all
}

// allowBPF gives each master a BPF file system of its own, as systemd does on a real machine. containerd has a
// private /sys in the lab, and Cilium needs that mount to be a shared one.
func (j *journey) allowBPF(s site) {
	s.write(j.masters, "/usr/local/sbin/lab-bpf", []byte(`#!/bin/sh -e
if mountpoint -q /sys/fs/bpf; then exit; fi
mount -o remount,bind,rw /sys
mkdir -p /sys/fs/bpf
mount -o remount,bind,ro /sys
mount -t bpf bpf /sys/fs/bpf
`), 0o755)
	s.write(j.masters, "/etc/systemd/system/containerd.service.d/bpf.conf", []byte(`[Service]
ExecStartPre=/usr/local/sbin/lab-bpf
ExecStartPost=/usr/bin/nsenter --mount --target $MAINPID mount --make-shared /sys/fs/bpf
`), 0o644)
}

// ciliumInLab replaces the recipe's line for Envoy, which is no Go program. It also takes away the capabilities that
// the lab's hosts do not have: IPC_LOCK, SYS_MODULE, SYS_RESOURCE and SYSLOG.
const ciliumInLab = `envoy: {enabled: false}
l7Proxy: false
securityContext:
  capabilities:
    ciliumAgent: [CHOWN, KILL, NET_ADMIN, NET_RAW, SYS_ADMIN, DAC_OVERRIDE, FOWNER, SETGID, SETUID]
    cleanCiliumState: [NET_ADMIN, SYS_ADMIN]`

// ciliumRecipe creates the cluster, with a release of the chart of Cilium's module. A second run has nothing to do.
func (j *journey) ciliumRecipe(s site, version string) {
	entries := regexp.MustCompile("(?ms)^### Cilium$.*?^```yaml\n(.*?)^```$").FindStringSubmatch(readFile(s.t, "docs/workers.md"))[1]
	entries = strings.Replace(entries, "cilium/cilium, version: "+strings.TrimPrefix(version, "v"), "/srv/cilium", 1)
	values := regexp.MustCompile(`(?m)^envoy: .*`).ReplaceAllString(block(s.t, "docs/workers.md", "cat > cilium.yaml"), ciliumInLab)
	s.must("desk", atDesk(values+"cat >>cluster.yaml <<'END'\n"+entries+"END\n"+j.manual.apply))
	s.healthy("m1")
	s.says("desk", atDesk(applyAll+"--dry-run"), "nothing to do")
}

// everywhereFirst is a web server on each node.
const everywhereFirst = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: first}
spec:
  selector: {matchLabels: {app: first}}
  template:
    metadata: {labels: {app: first}}
    spec: {containers: [{name: podwork, image: ` + images.PodworkName + `, args: [serve, ":8080"]}]}
---
apiVersion: v1
kind: Service
metadata: {name: first}
spec: {type: NodePort, selector: {app: first}, ports: [{port: 80, targetPort: 8080, nodePort: 30080}]}
`

// ciliumWorks takes what the agents must say about their replacement of kube-proxy, and the number of its pods.
func (j *journey) ciliumWorks(s site, replaced string, proxies int) {
	s.says("m1", fmt.Sprintf(`k="%s-n kube-system"
		echo agents $(for pod in $($k get pods -l k8s-app=cilium -o name); do $k exec $pod -- cilium-dbg status; done | grep -cE '^KubeProxyReplacement: +%s'), `+
		`proxies $($k get pods | grep -c '^kube-proxy.* 1/1').`, kubectl, replaced), fmt.Sprintf("agents 3, proxies %d.", proxies))
	s.must("m1", apply(everywhereFirst))
	s.answersAnywhere("m1")
	s.answersAnywhere("m2")
	j.podsTalk(s)
	for _, h := range j.masters {
		s.says("desk", fmt.Sprintf("for i in $(seq 9); do curl -sS -m 2 http://%s:30080; done | grep -c 'this is first'", h.Address()), "9")
	}

	s.must("m1", apply(onlyFromM2))
	s.says("m1", fetch("m1", "first"), "no answer")
	s.says("m1", fetch("m2", "first"), "this is first")
	s.must("m1", kubectl+"delete networkpolicy only-from-m2")
	s.answersAnywhere("m1")
	ciliumPolicyForTheAPI(s)
}

// answersAnywhere waits until the Service first answers a pod on a master, by its name.
func (s site) answersAnywhere(master string) {
	s.t.Helper()
	s.says("m1", apply(fmt.Sprintf(client, master, images.BusyboxName)), "client")
	s.says("m1", fetch(master, "first"), "this is first")
}

// podsTalk waits until a pod on m1 reaches the web server of each node by its address.
func (j *journey) podsTalk(s site) {
	for _, h := range j.masters {
		address := "$(" + kubectl + "get pods -l app=first --field-selector spec.nodeName=" + h.Name() + " -o jsonpath={.items[0].status.podIP})"
		s.says("m1", kubectl+"exec client-m1 -- timeout 3 wget -qO- http://"+address+":8080", "this is first")
	}
}

// ciliumPolicyForTheAPI tries what the manual says about policies. Each rule changes the result of the one before.
func ciliumPolicyForTheAPI(s site) {
	answers := func(n int) {
		s.t.Helper()
		s.says("m1", fmt.Sprintf(`echo answers $(%sexec client-m1 -- sh -c 'for i in $(seq 12); do timeout 3 wget -O- http://kubernetes.default:443 & done; wait' 2>&1 | `+
			`grep -o '%s' | wc -l; test ${PIPESTATUS[0]} = 0 || echo or an error).`, kubectl, apiAnswers), fmt.Sprintf("answers %d.", n))
	}
	answers(12)
	s.must("m1", apply(fmt.Sprintf(egress, "m1", "{ports: [{port: 443}, {port: 6443}]}")))
	answers(0)
	s.must("m1", apply(fmt.Sprintf(egress, "m1", "{ports: [{port: 6444}]}")))
	answers(12)
	s.must("m1", apply(fmt.Sprintf(egress, "m1", "{ports: [{port: 6444}], to: [{ipBlock: {cidr: 10.245.1.0/24}}]}")))
	answers(0)
	s.must("m1", apply(`apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: api}
spec:
  endpointSelector: {matchLabels: {on-node: m1}}
  egress: [{toEntities: [kube-apiserver], toPorts: [{ports: [{port: "6444", protocol: TCP}]}]}]
`))
	answers(12)
	s.must("m1", kubectl+"delete networkpolicy/egress-m1 ciliumnetworkpolicy/api")
}

func podclients() images.Image {
	return images.Image{
		Name: "hactl.test/podclients:1", Entrypoint: []string{"/podclients"},
		Programs: map[string]images.Source{"/podclients": images.Own("test/node/cmd/podclients")},
	}
}

// clientsOnM1 takes the image of podclients.
const clientsOnM1 = `apiVersion: v1
kind: ConfigMap
metadata: {name: clock}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: clients}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: ServiceAccount, name: default}]
---
apiVersion: v1
kind: Pod
metadata: {name: clients}
spec:
  nodeName: m1
  containers: [{name: clients, image: %q, args: ["http://$(FIRST_SERVICE_HOST)", "http://first.default.svc.cluster.local."]}]
`

// ciliumPowerCut cuts the power of m3 while it is etcd's leader, and waits until all clients in a pod on m1 work again.
func (j *journey) ciliumPowerCut(s site) {
	noticed := func(since time.Time) string {
		return s.says("m1", fmt.Sprintf(`curl -sSf -m 120 "http://$(%sget pod clients -o jsonpath={.status.podIP}):8080/?since=%d"`, kubectl, since.UnixNano()), "informer")
	}
	s.must("m1", apply(fmt.Sprintf(clientsOnM1, podclients().Name)))
	s.must("m1", "hactl etcd move-leader --yes m2; hactl etcd move-leader --yes m3") // a leader refuses
	noticed(time.Now())
	cut := time.Now()
	s.ok(s.Isolate(s.t.Context(), "m3", false)) // or the kernel would close its connections
	s.ok(j.masters[2].PowerOff(s.t.Context()))
	s.t.Logf("measure:\n%s", noticed(cut))
	s.must("m1", kubectl+"delete pod clients --wait=false")
}
