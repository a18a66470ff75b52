package drill

import (
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/status"
)

func TestDrillsAimAtTheVirtualIP(t *testing.T) {
	r := healthy()
	if _, err := ChooseTarget(r, VIPFaults()[0], "", "m2"); err == nil || len(faultsOf(r)) != len(Faults()) {
		t.Error("a cluster without a virtual IP has its drills")
	}
	r.VIP = &status.VIP{Singleton: status.Singleton{Known: status.Linearizable, Holder: "m1"}}
	all := faultsOf(r)
	for _, name := range []string{"freeze-vip", "kill-balancer", "cut-power"} {
		f := all[slices.IndexFunc(all, func(f Fault) bool { return f.Name == name })]
		if on, err := ChooseTarget(r, f, "", "m2"); on != "m1" || err != nil {
			t.Errorf("%s is caused on %q, %v", name, on, err)
		}
	}
}
