//go:build lab

package packages

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
)

// repack replaces the programs of a package in dir by those of another release of Kubernetes.
func repack(t *testing.T, dir, name, from string, set func(string) (programs.Set, error)) (version string) {
	t.Helper()
	built, version, err := programs.Find(t.Context(), set)
	must.Do(t, err)
	output(t, dir, nil, "sh", "-ec", `dpkg-deb -R $1_*.deb tree; rm $1_*.deb tree/DEBIAN/md5sums
		cp "$2"/kube* tree/usr/libexec/hactl/$3/
		sed -i "s/^Version: .*/Version: $4/" tree/DEBIAN/control
		dpkg-deb -Znone -b tree $1_$4_$5.deb; rm -r tree`, "sh", name, built, from, strings.TrimPrefix(version, "v"), runtime.GOARCH)
	return version
}

// budgeted is an application on the workers, of which one pod must remain.
const budgeted = `apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [
        {key: kubernetes.io/hostname, operator: In, values: [w1, w2]}]}]}}}
      containers: [{name: podwork, image: %q, args: [serve, ":8080"]}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: shop}
spec: {minAvailable: 1, selector: {matchLabels: {app: shop}}}
`

// TestApplyUpgrades takes hactl and Kubernetes to their next releases by one file and two commands.
func TestApplyUpgrades(t *testing.T) {
	const quick = "--canary 1s "
	now, next := allPackages(t), packages(t, nextRelease(t), "hactl")
	output(t, now, nil, "sh", "-c", `cp hactl-kube_*.deb hactl-node_*.deb "$0"`, next)
	old := repack(t, now, "hactl-kube", "kube", programs.Between)
	repack(t, now, "hactl-node", "node", programs.BetweenNode)
	_, young, err := programs.Find(t.Context(), programs.Kube)
	must.Do(t, err)
	j, s := setOutWith(t, now, hosts.Config{Names: []string{"w2", "w3"}, Binds: []hosts.Bind{{Source: next, Target: "/srv/next"}}})
	s.walk([]step{
		{"images", func(s site) { s.serve(append(clusterImages(s, old), clusterImages(s, young)...)...) }},
		{"a desk", j.trustedDesk},
		{"a cluster", func(s site) {
			applies(s.listWorkers("w1", "w2", "w3")+"echo 'kubernetes: {version: "+old+"}' >>cluster.yaml", "", "true")(s)
			s.must("m1", apply(fmt.Sprintf(budgeted, images.PodworkName))+kubectl+"rollout status deployment/shop")
			s.must("desk", atDesk("systemd-run --unit watch -p Restart=always -p StandardOutput=append:/root/ready --setenv=HOME --setenv=KUBECONFIG "+
				`$(which kubectl) get deployment shop --watch -o 'jsonpath=ready: {.status.readyReplicas}{"\n"}'`))
		}},
		{"the first step", func(s site) {
			s.must("desk", atDesk("ln -sfn /srv/next dist; sed -i s/"+old+"/"+young+"/ cluster.yaml"))
			s.on(s.named("m1", "w2"), "apt-mark hold hactl hactl-node")
			s.interrupt(applyAll+quick, "KILL", "upgrades kube-apiserver.*; 4 of 9") // the last one; no master has all its new programs
			applies("", quick, kubectl+"get --raw /version | grep -q 'emulationMinor.*"+strings.Split(old, ".")[1]+"'")(s)
			s.on(s.named("m1", "m2", "m3", "w1", "w2", "w3"), "hactl version | grep -q v99.0.0")
			s.kubelets(old, "m1", "m2", "m3", "w1", "w2", "w3")
		}},
		{"the second, while a worker is down", func(s site) {
			s.ok(s.named("w3")[0].PowerOff(s.t.Context()))
			s.interrupt(applyAll+quick+"--finalize", "KILL", "w1.*installing")
			s.refuses(applyAll+"--finalize", "w3", "a worker was skipped")
			s.kubelets(young, "m1", "m2", "m3", "w1", "w2")
			s.on(s.named("m1", "w2"), "apt-mark showhold | xargs | grep -x 'hactl hactl-node'")
		}},
		{"the worker returns", func(s site) {
			s.ok(s.named("w3")[0].PowerOn(s.t.Context()))
			s.must("w3", "rm -f /run/nologin; systemctl start ssh")
			applies("", "", "! "+kubectl+"get nodes | grep SchedulingDisabled")(s)
			s.kubelets(young, "w3")
			s.says("m1", kubectl+"-n kube-system get daemonset kube-proxy -o wide", "kube-proxy:"+young)
		}},
		{"the budget held", func(s site) {
			s.must("desk", "uniq /root/ready; grep -q 'ready: 1' /root/ready && ! grep -v 'ready: [12]' /root/ready | grep ^ready:")
		}},
	})
}

func (s site) kubelets(version string, nodes ...string) {
	s.t.Helper()
	s.says("m1", kubectl+"get -o jsonpath={..kubeletVersion} nodes "+strings.Join(nodes, " "), strings.TrimSpace(strings.Repeat(version+" ", len(nodes))))
}
