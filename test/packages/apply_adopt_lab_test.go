//go:build lab

package packages

import (
	"fmt"
	"testing"

	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/kubeadm"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/whole"
)

// TestApplyAdopts takes over a kubeadm cluster from the desk. Its machines have nothing of hactl. What
// clients notice meanwhile is tested in test/kubeadm.
func TestApplyAdopts(t *testing.T) {
	dir, cfg := t.TempDir(), hosts.Config{
		Names:    []string{"m1", "m2", "m3", "w1", "desk"},
		Packages: []string{"apt", "openssh-client", "openssh-server", "sudo"},
		Binds:    []hosts.Bind{{Source: packages(t, clone(t), "hactl,hactl-kube"), Target: "/srv/now"}},
	}
	version := must.Get(kubeadm.Equip(t.Context(), dir, kubeadm.Options{Release: kubeadm.Newest(programs.Peers)}, &cfg))(t)
	s := boot(t, cfg)
	old := kubeadm.Cluster{Cluster: &whole.Cluster{Cluster: &hostcluster.Cluster{Lab: s.Lab}, Masters: cfg.Names[:3]}, Version: version}
	s.ok(old.Start(t.Context(), dir))
	const adopt, asBefore = applyAll + "--adopt ", "kubectl --kubeconfig old.conf "
	staticPods := func(s site, n int) {
		s.says("desk", atDesk(asBefore+"get pods -n kube-system --no-headers | grep ' 1/1 ' | wc -l | sed 's/.*/<&>/'"), fmt.Sprint("<", n, ">"))
	}
	s.walk([]step{
		{"a desk", func(s site) {
			s.furnish()
			s.letIn(s.Hosts())
			s.trust()
			s.write(s.named("desk"), "/root/old.conf", s.read(s.Host(1), "/etc/kubernetes/admin.conf"), 0o600)
			s.write(s.named("desk"), "/root/hosts.yaml", fmt.Appendf(nil,
				"{apiVersion: hactl/v1, kind: Cluster, name: prod, ssh: {user: admin}, masters: [{name: m2, address: %s}]}", s.Host(2).Address()), 0o644)
			staticPods(s, 12)
		}},
		{"plan", func(s site) {
			s.refuses(applyAll+"-f hosts.yaml", "--adopt plan", "nothing was changed")
			s.must("desk", atDesk(adopt+"plan -f hosts.yaml >cluster.yaml; cat cluster.yaml"))
		}},
		{"apply and undo", func(s site) {
			s.must("desk", atDesk(adopt+"apply; kubectl create configmap meanwhile"))
			staticPods(s, 0)
			s.refuses(applyAll, "neither committed nor undone")
			s.must("desk", atDesk(adopt+"undo; "+asBefore+"get configmap meanwhile"))
			staticPods(s, 12)
		}},
		{"apply and commit", func(s site) {
			s.must("desk", atDesk(adopt+"apply"))
			s.refuses(adopt+"commit", "--yes")
			s.must("desk", atDesk("hactl apply --adopt commit --yes"))
			s.refuses(adopt+"undo", "committed")
			s.says("desk", atDesk("hactl status"), "prod is healthy")
			s.says("desk", atDesk(applyAll), "nothing to do")
		}},
	})
}
