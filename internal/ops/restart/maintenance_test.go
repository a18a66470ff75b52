package restart

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// besideMaintenance says who may take down a part of m1 while a master is in maintenance.
var besideMaintenance = []struct {
	part    Part
	machine string
	answer
}{
	{Etcd, "m3", answer{"+++", true, ""}},
	{Etcd, "m3", answer{"-++", true, "hung leak rotation bootstrap"}},
	{Etcd, "m3", answer{"+++", false, "hung"}},
	{Etcd, "m3", answer{"+++++", true, "hung leak rotation bootstrap"}},
	{Etcd, "m3", answer{"++++-", true, ""}},
	{Etcd, "m1", answer{"+++", true, "hung leak rotation bootstrap"}},
	{APIServer, "m3", answer{"+++", true, "hung leak rotation bootstrap"}},
	{APIServer, "m3", answer{"+-+", true, "hung"}},
}

func wrongBesideMaintenance(may rule) (wrong []string) {
	for _, a := range besideMaintenance {
		if got := a.allowed(may, a.part, a.machine); got != a.may {
			wrong = append(wrong, fmt.Sprintf("%+v: got %q", a, got))
		}
	}
	return wrong
}

func TestMaintenanceAndItsMutants(t *testing.T) {
	for _, wrong := range wrongBesideMaintenance(May) {
		t.Error(wrong)
	}
	for name, mutant := range map[string]rule{
		"a master in maintenance will stay up": may,
		"an upgrade needs only a quorum":       taking(Upgrade, Planned),
		"a dead member must wait, too":         seeing(func(i *Instance) { i.Up = i.Up || i.Own }),
	} {
		if len(wrongBesideMaintenance(mutant)) == 0 {
			t.Errorf("the mutant %q is not caught", name)
		}
	}
}

func TestAwaitWaitsForMaintenance(t *testing.T) {
	client := etcdtest.Shared(t).Client()
	all := must.Get(downtime.Read(t.Context(), client))(t)
	must.Get(all.Put(t.Context(), client, downtime.Record{Maintenance: status.Maintenance{Machine: "m3", Role: status.AsMaster, State: status.ReadyToGo}}))(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := request(client, m1, "+++")
	r.Waiting = func(why string) {
		if strings.Contains(why, "maintenance") {
			cancel()
		}
	}
	lock, err := Await(ctx, r)
	lock.Release()
	must.Fail(t, err, "m3 is in maintenance")
}

// threeMasters returns a healthy cluster in which m1 holds everything.
func threeMasters() *status.Report {
	held := status.Singleton{Name: "kube-scheduler", Holder: "m1", Waiting: []string{"m2", "m3"}}
	r := &status.Report{Etcd: status.Etcd{Quorum: status.Yes, Membership: status.Yes}, Singletons: []status.Singleton{held}, VIP: &status.VIP{Singleton: held}}
	r.VIP.Name = "vip"
	for _, name := range []string{"m1", "m2", "m3"} {
		r.Etcd.Members = append(r.Etcd.Members, status.Member{Name: name, Reachable: true, Leader: "m1"})
		r.APIServers = append(r.APIServers, status.APIServer{Master: name, Ready: status.Yes})
		r.Balancers = append(r.Balancers, status.Balancer{Name: name, Serving: status.Yes})
	}
	return r
}

var needs = map[string]struct {
	change func(*status.Report)
	why    string
}{
	"healthy":             {func(*status.Report) {}, ""},
	"its own member down": {func(r *status.Report) { r.Etcd.Members[0].Reachable = false }, ""},
	"another member down": {func(r *status.Report) { r.Etcd.Members[1].Reachable = false }, "quorum"},
	"no read works":       {func(r *status.Report) { r.Etcd.Quorum = status.No }, "no quorum"},
	"the only master":     {func(r *status.Report) { r.Etcd.Members = r.Etcd.Members[:1] }, "1 voter"},
	"no other API server": {func(r *status.Report) { r.APIServers = r.APIServers[:1] }, "API server"},
	"no other balancer":   {func(r *status.Report) { r.Balancers = r.Balancers[:1] }, "load balancer"},
	"no standby":          {func(r *status.Report) { r.Singletons[0].Waiting = nil }, "kube-scheduler"},
	"no standby, paused":  {func(r *status.Report) { r.Singletons[0].Waiting, r.Singletons[0].Paused = nil, true }, ""},
	"nobody for the VIP":  {func(r *status.Report) { r.VIP.Waiting = []string{"m1"} }, "virtual IP"},
	"it has handed over":  {func(r *status.Report) { r.Singletons[0].Holder, r.Singletons[0].Waiting = "m2", nil }, ""},
	"nobody runs it":      {func(r *status.Report) { r.Singletons[0].Holder = "" }, "kube-scheduler"},
	"the holder has died": {func(r *status.Report) {
		r.Singletons[0].Holder, r.Reasons = "m2", []status.Reason{{Code: status.CodeSingletonSilent, Object: "kube-scheduler"}}
	}, "kube-scheduler"},
}

func wrongNeeds(mistake func(*status.Report)) (wrong []string) {
	for name, c := range needs {
		r := threeMasters()
		c.change(r)
		mistake(r)
		if err := Needed(r, "m1"); (err == nil) != (c.why == "") || err != nil && !strings.Contains(err.Error(), c.why) {
			wrong = append(wrong, fmt.Sprintf("%s: %v", name, err))
		}
	}
	return wrong
}

func TestNeededAndItsMutants(t *testing.T) {
	for _, wrong := range wrongNeeds(func(*status.Report) {}) {
		t.Error(wrong)
	}
	for name, mistake := range map[string]func(*status.Report){
		"singletons do not matter":       func(r *status.Report) { r.Singletons = nil },
		"the virtual IP does not matter": func(r *status.Report) { r.VIP = nil },
		"a recorded holder is alive":     func(r *status.Report) { r.Reasons = nil },
		"etcd does not matter":           func(r *status.Report) { r.Etcd = threeMasters().Etcd },
	} {
		if len(wrongNeeds(mistake)) == 0 {
			t.Errorf("the mutant %q is not caught", name)
		}
	}
}
