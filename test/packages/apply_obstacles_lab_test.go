//go:build lab

package packages

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
)

// TestApplyWithObstacles makes a cluster of one master, which the desk only reaches through a jump host in
// ~/.ssh/config, and whose registry gets its images while apply waits for them.
func TestApplyWithObstacles(t *testing.T) {
	j, s := setOut(t)
	registry := must.Get(images.StartRegistry(t.Context(), s.Lab))(s.t)
	all := clusterImages(s, "")
	s.walk([]step{
		{"a desk", j.trustedDesk},
		{"a jump host", func(s site) {
			m1, gate := j.masters[0].Address(), j.worker.Address()
			s.ok(s.Cut(s.t.Context(), "desk", "m1"))
			s.must("desk", atDesk(`sed -i -E 's/, jump: [^}]*//; /name: m[23]/d' cluster.yaml`))
			s.refuses(applyAll, "m1: unreachable: ssh: connect to host")
			s.must("desk", atDesk(fmt.Sprintf(`printf 'Host %s\n ProxyJump nobody@%s\n' >.ssh/config`, m1, gate)))
			s.refuses(applyAll, "the jump host refuses", "Permission denied")
			s.must("desk", atDesk("sed -i s/nobody/admin/ .ssh/config"))
		}},
		{"apply says which image is missing", func(s site) {
			s.write(s.named("desk"), "/root/apply.sh", []byte(atDesk("set +e; exec >log 2>&1; "+applyAll+"; echo exit $?")), 0o600)
			s.must("desk", "systemd-run --unit apply bash /root/apply.sh")
			s.says("desk", "cat /root/log", "the sandbox image cannot be pulled")
			s.ok(registry.Push(s.t.Context(), all[slices.IndexFunc(all, func(i images.Image) bool { return strings.Contains(i.Name, "/pause:") })]))
			s.says("desk", "cat /root/log", "warning: the image ghcr.io/flannel-io/flannel")
			s.ok(registry.Push(s.t.Context(), all...))
			log := s.says("desk", "cat /root/log", "\nexit ")
			if s.t.Log(log); !strings.HasSuffix(log, "exit 0") || !strings.Contains(log, "not found") || strings.Contains(log, "warning: the pod network works") {
				s.t.Fatal("it has failed, or lacks the registry's answer")
			}
		}},
		{"the kubeconfig works", func(s site) { s.must("desk", atDesk("kubectl get node m1")) }},
		{"without its rules, the add-on is not ready", func(s site) {
			const state = "hactl addon ls network -o json"
			s.says("m1", state, `"state": "ready"`)
			s.must("m1", `systemd-run --unit no-rules sh -c 'while sleep 0.2; do nft delete table inet kube-network-policies; done 2>/dev/null'`)
			s.says("m1", state+" || true", "kube-network-policies: InProgress") // two probes must fail, a minute apart
			s.says("m1", kubectl+"-n kube-system describe pods -l k8s-app=kube-network-policies", "failed: NetworkPolicies are not enforced")
		}},
	})
}
