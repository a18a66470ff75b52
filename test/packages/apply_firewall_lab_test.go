//go:build lab

package packages

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts"
)

// TestNoHarmBehindAFirewall types destructive commands with old files, twice, and while a master is cut off. It
// practises a restore beside the living cluster, and then replaces two of its healthy masters. The masters are
// nodes, and only they may reach each other's etcd.
func TestNoHarmBehindAFirewall(t *testing.T) {
	j, s := setOutWith(t, allPackages(t), hosts.Config{Names: []string{"m4", "m5", "n1"}, Packages: []string{"nftables"}})
	const (
		restore = applyAll + "-f copy.yaml --restore prod.age --identity recovery.key "
		// What the desk and the worker know of the real cluster.
		desk, worker = "cat .kube/prod.yaml .config/hactl/contexts.yaml | sha256sum", "cat /etc/hactl/cluster.yaml; systemctl show -p MainPID kubelet"
	)
	s.walk([]step{
		{"images", j.registry},
		{"a desk", j.trustedDesk},
		{"a cluster", func(s site) {
			s.must("desk", atDesk(s.listWorkers("w1")+applyAll))
			s.firewall("cluster.yaml", "m1", "m2", "m3")
			s.must("desk", atDesk(`kubectl create configmap older; hactl backup save prod.age; umask 077; hactl backup key >recovery.key
				kubectl create configmap newer; sed -E '/^  - .name: m/d' cluster.yaml >copy.yaml`+"\n"+s.listMasters("copy.yaml", "n1")))
		}},
		{"an add-on's old file", site.oldManifests},
		{"a master that is cut off is not dead", site.cutOff},
		{"the living cluster is not taken over", func(s site) {
			s.refuses(restore+"--yes", "w1: cluster prod is alive", "--practice", "nothing was changed")
			s.refuses("sed /^workers:/d copy.yaml >alone.yaml\n"+strings.Replace(restore, "copy", "alone", 1)+"--kubeconfig other.yaml", "prod.yaml reaches it")
			s.refuses(applyAll+"-f alone.yaml --prune --yes", "cluster prod is alive on other masters")
		}},
		{"a practice", func(s site) {
			before := s.must("desk", atDesk(desk)) + s.must("w1", worker)
			s.must("desk", atDesk(restore+"--practice"))
			s.must("desk", atDesk("kubectl get configmap newer; export KUBECONFIG=.kube/prod-practice.yaml; kubectl get configmap older; ! kubectl get configmap newer"))
			s.refuses("kubectl --kubeconfig .kube/prod-practice.yaml get --raw /api/v1/nodes/w1/proxy/healthz", "no preferred addresses")
			s.refuses(applyAll+"-f copy.yaml", "n1: it is a master of a practice copy")
			if after := s.must("desk", atDesk(desk)) + s.must("w1", worker); after != before {
				s.t.Errorf("before the practice:\n%s\nafter it:\n%s", before, after)
			}
			s.must("n1", "! systemctl is-active kubelet && hactl reset --wipe-voter --yes")
		}},
		{"two healthy masters are replaced, with an interruption", func(s site) {
			s.must("desk", atDesk("cp cluster.yaml old.yaml\n"+s.listMasters("cluster.yaml", "m4", "m5")+"cp cluster.yaml both.yaml; sed -i -E '/name: m[12],/d' cluster.yaml"))
			s.firewall("both.yaml", "m1", "m2", "m3", "m4", "m5")
			s.write(s.named("m3"), "/run/count", []byte(`while sleep 1; do
				hactl etcd member list >/run/next && mv /run/next /run/members || continue
				[ "$(awk 'NR > 1 && $2 != "-" && $3 != "learner" && !/is not a member/' /run/members | wc -l)" -ge 3 ] || cp /run/members /run/too-few
			done`), 0o600)
			s.must("m3", "systemd-run --unit count sh /run/count")
			s.interrupt(applyAll+"--prune --yes", "KILL", "m4.* is a voter")
			s.must("desk", atDesk(applyAll+"--prune --yes"))
			s.must("m3", "systemctl stop count; grep m5 /run/members && ! cat /run/too-few")
			s.whole("m3", "m4", "m5", "w1")
		}},
		{"the same again, and the old file", func(s site) {
			s.prints("desk", atDesk(applyAll+"--prune --yes"), "nothing to do")
			s.refuses(applyAll+"-f old.yaml --yes", "--prune")
			s.refuses(applyAll+"-f old.yaml --prune", "--yes")
			s.whole("m3", "m4", "m5", "w1")
		}},
	})
}

// What an old file lacks is only deleted after a question, and a namespace stays.
func (s site) oldManifests() {
	s.must("desk", atDesk(`kubectl create configmap first -n default --dry-run=client -o yaml >shop-old.yaml
		kubectl create configmap second -n shop --dry-run=client -o yaml >shop-more.yaml
		kubectl create namespace shop --dry-run=client -o yaml >shop-namespace.yaml
		hactl addon apply shop shop-*.yaml; kubectl create configmap orders -n shop`))
	s.refuses("hactl addon apply shop shop-old.yaml --prune all", "delete Namespace shop", "--yes")
	s.refuses("hactl addon disable network", "--yes")
	s.must("desk", atDesk(`kubectl get configmap second -n shop
		for run in 1 2; do hactl addon apply shop shop-old.yaml --yes; done
		hactl addon rm shop --yes`))
	s.refuses("hactl addon rm shop --yes --prune all", "shop")
	s.must("desk", atDesk(`kubectl get configmap orders -n shop
		test -z "$(kubectl get configmap first --ignore-not-found; kubectl get configmap second -n shop --ignore-not-found)"`))
}

// While a firewall separates m3 from the other masters, neither side gives up a master or a node.
func (s site) cutOff() {
	const running = "systemctl show -p InvocationID kubelet hactl-etcd; sha256sum /etc/kubernetes/pki/sa.key"
	state := func() string { return s.must("m1", running) + s.must("m2", running) + s.must("m3", running) }
	before := state()
	s.must("m3", fmt.Sprintf(`nft -f - <<END
		table ip cut {
			chain input { type filter hook input priority -1; ip saddr { %[1]s, %[2]s } drop; }
			chain output { type filter hook output priority -1; ip daddr { %[1]s, %[2]s } drop; }
		}`+"\nEND", s.Host(1).Address(), s.Host(2).Address()))
	s.says("m1", "hactl status; echo exit $?", "exit 4")
	s.says("m1", kubectl+"get --raw /readyz", "ok")
	for _, c := range [][2]string{
		{"m3", "recover"}, {"m3", "leave"}, {"m3", "reset"},
		{"m1", "recover"}, {"m1", "leave"}, {"m1", "reset"}, {"m1", "etcd member remove m2"}, {"m1", "etcd defrag"},
		{"m1", "maintenance begin m2"}, {"m1", "cert rotate-sa"}, {"m1", "drill run kill-etcd-leader"},
	} {
		if out := s.must(c[0], "timeout 2m hactl "+c[1]+" --yes; echo exit $?"); !strings.HasSuffix(out, "exit 3") {
			s.t.Errorf("%s: hactl %s is not refused", c[0], c[1])
		}
	}
	s.must("m3", "nft delete table ip cut")
	s.whole("m1", "m2", "m3", "w1")
	s.must("m1", "! "+kubectl+"get nodes | grep SchedulingDisabled")
	if after := state(); after != before {
		s.t.Errorf("before the cut:\n%s\nafter it:\n%s", before, after)
	}
}

// listMasters returns a command that adds these hosts to the masters of a file.
func (s site) listMasters(file string, names ...string) (script string) {
	for _, h := range s.named(names...) {
		script = fmt.Sprintf("sed -i '/^masters:/a\\  - {name: %s, address: %s}' %s\n", h.Name(), h.Address(), file) + script
	}
	return script
}

// firewall admits to these hosts only ssh, and what hactl preflight recommends for a file at the desk.
func (s site) firewall(file string, names ...string) {
	s.t.Helper()
	rules := s.must("desk", atDesk("hactl preflight --firewall -f "+file+" | sed -n 's/^#   //p'"))
	if !strings.Contains(rules, "2379") {
		s.t.Fatalf("the rules do not name etcd's port:\n%s", rules)
	}
	s.write(s.named(names...), "/run/firewall.nft", []byte(`table inet wall
delete table inet wall
table inet wall {
chain input {
type filter hook input priority 0; policy drop;
iif lo accept
meta l4proto { 1, 58 } accept
tcp flags & (syn | ack) != syn accept
tcp dport 22 accept
`+rules+"\n}\n}\n"), 0o600)
	s.on(s.named(names...), "nft -f /run/firewall.nft")
}
