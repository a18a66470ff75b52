//go:build lab

package packages

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/bucket"
	"github.com/hactl/hactl/test/hosts"
)

// TestDisastersFromTheDesk loses two masters twice, and then all three, of a cluster whose backups are in a bucket.
func TestDisastersFromTheDesk(t *testing.T) {
	j, s := setOutWith(t, allPackages(t), hosts.Config{Names: []string{"m4", "m5"}, Binds: []hosts.Bind{bucket.Program(t)}})
	s3 := bucket.Serve(t, s.Lab, j.worker) // before it joins
	const kept = "kubectl get secret word -o jsonpath={.data.word} | base64 -d"
	s.walk([]step{
		{"images", j.registry},
		{"a desk", j.trustedDesk},
		{"a cluster", func(s site) {
			for _, h := range j.masters {
				s3.Equip(s.t, h)
			}
			s.must("desk", atDesk("sed -i /^mastersAsNodes:/d cluster.yaml; cat >>cluster.yaml <<'END'\n"+s3.Setting()+"END\n"+applyAll))
			s.must("desk", atDesk("kubectl create secret generic word --from-literal=word=kept; umask 077; hactl backup key >recovery.key"))
		}},
		{"two other machines", func(s site) {
			s.lose("m3", "m1", "m2")
			edit := ""
			for i, h := range s.named("m4", "m5") {
				s3.Equip(s.t, h)
				edit += fmt.Sprintf("sed -i 's/name: m%d, address: [0-9.]*}/name: %s, address: %s}/' cluster.yaml\n", i+1, h.Name(), h.Address())
			}
			s.must("desk", atDesk(edit+applyAll+"--prune --yes"))
			s.whole("m3", "m4", "m5")
		}},
		{"two empty machines at the same addresses", func(s site) {
			s.lose("m5", "m3", "m4")
			for _, h := range s.erase("m3", "m4") {
				s3.Equip(s.t, h)
			}
			s.must("desk", atDesk(applyAll))
			s.whole("m3", "m4", "m5")
			s.prints("desk", atDesk(kept), "kept")
		}},
		{"only the desk has the bucket's keys", func(s site) {
			s.prints("desk", atDesk("hactl backup save"), ".age")
			s.erase("m3", "m4", "m5")
			s.must("desk", atDesk(fmt.Sprintf(`export '%s'; place='%s'
				hactl backup ls "$place" | tee backups
				%s --restore "$place/$(grep -m 1 -o '[^ /]*\.age' backups)" --identity recovery.key`,
				strings.Join(s3.Environment(s.t, s.Host(5)), "' '"), bucket.Place, applyAll)))
			s.whole("m3", "m4", "m5")
			s.prints("desk", atDesk(kept), "kept")
			s.prints("desk", atDesk("hactl backup save"), ".age") // with the keys that were restored
		}},
		{"the first worker taints the masters", func(s site) {
			const taints = "keys=$(kubectl get nodes -o jsonpath='{.items[*].spec.taints[*].key}'); echo $keys | grep -o control-plane | wc -l"
			s.says("desk", atDesk(taints), "0")
			s.must("desk", atDesk(s.listWorkers("w1")+applyAll))
			s.says("desk", atDesk(taints), "3")
		}},
	})
}

// lose cuts the power of two masters, and recovers the quorum on the survivor.
func (s site) lose(survivor string, lost ...string) {
	s.t.Helper()
	for _, h := range s.named(lost...) {
		s.ok(h.PowerOff(s.t.Context()))
	}
	command := "hactl recover --lost " + strings.Join(lost, ",")
	s.says(survivor, command+" --dry-run", survivor) // refused until it misses its leader
	s.must(survivor, command+" --yes")
}

// erase leaves machines empty, and ready for hactl apply.
func (s site) erase(names ...string) []*hosts.Host {
	s.t.Helper()
	machines := s.named(names...)
	s.newDisks(machines)
	s.admit(machines)
	return machines
}

// newDisks erases all the machines, and then boots them.
func (s site) newDisks(machines []*hosts.Host) {
	s.t.Helper()
	for _, h := range machines {
		s.ok(h.Erase(s.t.Context()))
	}
	for _, h := range machines {
		s.ok(h.PowerOn(s.t.Context()))
	}
}

// whole checks that the cluster is healthy, has these nodes and no others, and is as the file says.
func (s site) whole(masters ...string) {
	s.t.Helper()
	s.healthy(masters[0])
	if got := s.must("desk", atDesk("kubectl get nodes -o jsonpath={.items[*].metadata.name}")); got != strings.Join(masters, " ") {
		s.t.Errorf("the nodes are %s, want %s", got, masters)
	}
	s.must("desk", atDesk("kubectl wait --for=condition=Ready --timeout=5m nodes --all"))
	s.says("desk", atDesk(applyAll+"--dry-run"), "nothing to do")
}
