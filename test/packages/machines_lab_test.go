//go:build lab

package packages

import (
	"fmt"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/whole"
)

// A host of the lab can only change the sysctls of its network.
const describedMachines = `apiVersion: hactl/v1
kind: Cluster
name: prod
ssh: {user: admin}
kubelet: {maxPods: 70}
sysctls: {net.core.somaxconn: 1001}
masters:
  - {name: m1, address: %s}
  - {name: m2, address: %s, labels: {topology.kubernetes.io/zone: b}, taints: [db:PreferNoSchedule], kubelet: {maxPods: 60}}
  - {name: m3, address: %s}
workers:
  - {name: w1, address: %s, kubelet: {maxPods: 50}, sysctls: {net.core.somaxconn: 1002}}
images: {mirror: %q}
addons:
  metrics: {enabled: false}
`

// TestAnEmptyMachineBecomesTheSameNode gives the nodes settings, changes them, and erases a master and a worker.
func TestAnEmptyMachineBecomesTheSameNode(t *testing.T) {
	_, s := setOutWith(t, allPackages(t), hosts.Config{})
	all := s.named("m1", "m2", "m3", "w1")
	file := fmt.Sprintf(describedMachines, all[0].Address(), all[1].Address(), all[2].Address(), all[3].Address(), images.Mirror)
	have := func(s site, maxPods string) {
		s.says("desk", atDesk("kubectl get nodes -o jsonpath={..capacity.pods}"), maxPods)
		s.says("desk", atDesk("kubectl get nodes -l topology.kubernetes.io/zone=b -o jsonpath={..taints[*].key}"), "db")
		s.must("m2", "grep -x 1001 /proc/sys/net/core/somaxconn")
		s.must("w1", "grep -x 1002 /proc/sys/net/core/somaxconn")
	}
	kubelets := func(s site) (pids string) {
		for _, name := range []string{"m2", "m3", "w1"} {
			pids += s.must(name, "systemctl show -p MainPID kubelet")
		}
		return pids
	}
	const changed = "sed -i 's/^kubelet: .*/kubelet: {%s}/' cluster.yaml; " + applyAll
	s.walk([]step{
		{"a cluster", func(s site) {
			s.serve(must.Get(whole.Images(file))(s.t)...)
			s.furnish()
			s.admit(all)
			s.trust()
			s.write(s.named("desk"), "/root/cluster.yaml", []byte(file), 0o644)
			s.must("desk", atDesk(applyAll))
			have(s, "70 60 70 50")
		}},
		{"a sysctl that the kernel lacks", func(s site) {
			s.refuses("sed s/somaxconn/somaxcon/ cluster.yaml >wrong.yaml; "+applyAll+"-f wrong.yaml", "its kernel has no /proc/sys/net/core/somaxcon")
		}},
		{"a setting with which no kubelet starts", func(s site) {
			before := kubelets(s)
			s.refuses(fmt.Sprintf(changed, "maxPods: 70, featureGates: {NoSuchGate: true}"), "has not come back", "its former settings again")
			s.says("m1", "systemctl is-active kubelet", "active")
			if now := kubelets(s); now != before {
				s.t.Errorf("the other kubelets were %s, and are %s", before, now)
			}
		}},
		{"a change", func(s site) {
			s.must("desk", atDesk(fmt.Sprintf(changed, "maxPods: 80, podPidsLimit: 4096")))
			have(s, "80 60 80 50")
			s.must("w1", "grep -x 'podPidsLimit: 4096' /var/lib/kubelet/config.yaml")
		}},
		{"a master and a worker are erased", func(s site) {
			for _, h := range s.named("m2", "w1") {
				s.ok(h.Erase(s.t.Context()))
				s.ok(h.PowerOn(s.t.Context()))
			}
			s.admit(s.named("m2", "w1"))
			s.trust()
			s.says("m1", kubectl+"get node w1", "NotReady") // until then, the name is another machine's
			s.must("desk", atDesk(applyAll+"--yes --rejoin w1"))
			have(s, "80 60 80 50")
			s.on(s.named("m2", "w1"), "grep -x 'podPidsLimit: 4096' /var/lib/kubelet/config.yaml")
			s.says("desk", atDesk(applyAll+"2>&1"), "nothing to do")
		}},
	})
}
