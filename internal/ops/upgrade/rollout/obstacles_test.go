package rollout

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

func TestWhatAnUpgradeWaitsFor(t *testing.T) {
	well := func() *status.Report {
		return &status.Report{
			Verdict:    status.Degraded, // a certificate that expires soon is no reason to wait
			Etcd:       status.Etcd{Quorum: status.Yes, Members: []status.Member{{Name: "m1", Reachable: true, Leader: "m1", Role: status.RoleLeader}, {Name: "m2", Reachable: true, Leader: "m1", Role: status.RoleVoter}}},
			APIServers: []status.APIServer{{Master: "m1", Ready: status.Yes}, {Master: "m2", Ready: status.Yes}},
			Singletons: []status.Singleton{{Name: "kube-scheduler", Holder: "m1"}, {Name: "off", Paused: true}, {Name: "of a trial", Extra: true}},
		}
	}
	for want, spoil := range map[string]func(*status.Report){
		"":                                      func(*status.Report) {},
		"etcd has no quorum":                    func(r *status.Report) { r.Etcd.Quorum = status.Unclear },
		"etcd member m2 is not a healthy voter": func(r *status.Report) { r.Etcd.Members[1].Reachable = false },
		"etcd member m1 is not a healthy voter": func(r *status.Report) { r.Etcd.Members[0].Role = status.RoleLearner },
		"the API server of m2 is not ready":     func(r *status.Report) { r.APIServers[1].Ready = status.No },
		" ": func(r *status.Report) { // a spare has none
			r.Masters = []status.Master{{Name: "m4", OwnEtcd: &status.OwnEtcd{Spare: &status.Spare{}}}}
			r.APIServers = append(r.APIServers, status.APIServer{Master: "m4", Ready: status.No})
		},
		"nobody runs kube-scheduler": func(r *status.Report) { r.Singletons[0].Holder = "" },
	} {
		r := well()
		spoil(r)
		if got := strings.Join(Obstacles(r, upgrade.Record{}, "m1", upgrade.APIServer), "; "); got != strings.TrimSpace(want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// On the way back, no master waits for API servers that the abandoned version has broken, and no
// working API server is restarted while one of them is left.
func TestABrokenAPIServerIsNotInItsOwnWay(t *testing.T) {
	const m1, m2 = "the API server of m1 is not ready", "the API server of m2 is not ready"
	up := must.Get(upgrade.New(old, young, []string{"m1", "m2", "m3"}))(t)
	for i := range up.Masters {
		up.Masters[i].APIServer, up.Masters[i].Controllers = young, young
	}
	for _, c := range []struct {
		down []string
		part upgrade.Part
		want map[string]string // by the master that is to begin
	}{
		{[]string{"m2"}, upgrade.Controllers, map[string]string{"m1": "", "m2": "", "m3": ""}},
		{[]string{"m2"}, upgrade.APIServer, map[string]string{"m1": m2, "m2": "", "m3": m2}},
		{[]string{"m1", "m2"}, upgrade.APIServer, map[string]string{"m1": "", "m2": "", "m3": m1 + "; " + m2}},
		{[]string{"m1", "m2", "m3"}, upgrade.Controllers, map[string]string{"m1": "", "m2": "", "m3": ""}},
	} {
		r := &status.Report{Etcd: status.Etcd{Quorum: status.Yes}, Singletons: []status.Singleton{{Name: "kube-scheduler", Holder: "m3"}}}
		for _, m := range up.Masters {
			r.APIServers = append(r.APIServers, status.APIServer{Master: m.Name, Ready: status.Yes})
			if slices.Contains(c.down, m.Name) {
				r.APIServers[len(r.APIServers)-1].Ready = status.No
			}
		}
		if NoAPIServerReady(r) {
			r.Singletons[0].Holder = ""
		}
		back := must.Get(up.Rollback("somebody", time.Now(), Down(r)...))(t)
		if first := back.Masters[0].Name; !slices.Contains(c.down, first) {
			t.Errorf("%v are down, and %s goes first", c.down, first)
		}
		for self, want := range c.want {
			if got := strings.Join(Obstacles(r, back, self, c.part), "; "); got != want {
				t.Errorf("%v are down, %s, %s: %q, want %q", c.down, self, c.part, got, want)
			}
			if len(Obstacles(r, up, self, c.part)) == 0 {
				t.Errorf("%v are down, %s, %s: the way up does not mind", c.down, self, c.part)
			}
		}
	}
}
