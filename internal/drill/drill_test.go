package drill

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

// recorded is a supervisor that records what was done to its units.
type recorded struct {
	mu   sync.Mutex
	done []string
	fail error
}

func (u *recorded) did(what string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.done = append(u.done, what)
	return u.fail
}

func (u *recorded) told() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return strings.Join(u.done, ", ")
}

func (u *recorded) Units(context.Context) ([]units.State, error) { return nil, nil }
func (u *recorded) Start(_ context.Context, unit string) error   { return u.did("start " + unit) }
func (u *recorded) Stop(_ context.Context, unit string) error    { return u.did("stop " + unit) }
func (u *recorded) Restart(context.Context, string, bool) error {
	return errors.New("no drill restarts")
}
func (u *recorded) Signal(_ context.Context, unit string, sig syscall.Signal) error {
	return u.did(sig.String() + " " + unit)
}

// hurt records what was done to it.
type hurt struct{ *recorded }

func (h hurt) Harm(_ context.Context, a Action, atMost time.Duration) error {
	return h.did(fmt.Sprintf("%s for %v", a, atMost.Round(time.Second)))
}
func (h hurt) Heal(_ context.Context, a Action) error { return h.did("no " + string(a)) }

func (h hurt) DrainSafely(_ context.Context, backend string) error {
	return h.did("drain " + backend)
}
func (h hurt) Undrain(_ context.Context, backend string) error { return h.did("undrain " + backend) }

func target(file string, u *recorded) *Target {
	return NewTarget(Host{
		File: file, Units: u, Own: "hactl-agent", Machine: hurt{u}, Balancer: hurt{u}, Record: func(event.Event) {}, Logger: logging.Discard(),
	})
}

func TestHarmIsHealed(t *testing.T) {
	for o, want := range map[Request]string{
		{Action: Kill, Unit: "a", Seconds: 9}:        "killed a",
		{Action: Freeze, Unit: "a", Seconds: 9}:      "stopped (signal) a, continued a",
		{Action: Stop, Unit: "a", Seconds: 9}:        "stop a, start a",
		{Action: Drain, Unit: "m2", Seconds: 9}:      "drain m2, undrain m2",
		{Action: FillDisk, Unit: "host", Seconds: 9}: "fill-disk for 9s, no fill-disk",
	} {
		u := &recorded{}
		x := target(filepath.Join(t.TempDir(), "drill.json"), u)
		must.Do(t, x.Do(t.Context(), o))
		if err := x.Do(t.Context(), o); !errors.Is(err, ErrBusy) {
			t.Errorf("%s twice: %v", o.Action, err)
		}
		for range 2 { // healing again does nothing
			must.Do(t, x.Heal(t.Context()))
		}
		if got := u.told(); got != want {
			t.Errorf("%s: %s, want %s", o.Action, got, want)
		}
	}
}

// podmaster is a supervisor with one unit, whose main process has this PID.
type podmaster struct {
	*recorded
	pid int
}

func (p podmaster) Units(context.Context) ([]units.State, error) {
	return []units.State{{Name: "podmaster@x", MainPID: p.pid}}, nil
}

// A singleton's program is killed, and neither podmaster nor its guard. An agent of an older release, which
// only knows how to kill all of them, refuses.
func TestOnlyTheProgramIsKilled(t *testing.T) {
	faults := Faults()
	i := slices.IndexFunc(faults, func(f Fault) bool { return f.Name == "kill-program" })
	order := faults[i].Requests(healthy(), "m2")["m2"]
	if order.Action == Kill {
		t.Error("an older agent would kill podmaster, too")
	}
	order.Unit = "podmaster@x"
	parent := exec.CommandContext(t.Context(), "sh", "-c", "sh -c 'sleep 1000 & echo begun; wait; echo ended; read line'; :")
	orders := must.Get(parent.StdinPipe())(t)
	out, err := parent.StdoutPipe()
	must.Do(t, err)
	must.Do(t, parent.Start())
	lines := bufio.NewScanner(out)
	for _, want := range []string{"begun", "ended"} {
		if !lines.Scan() || lines.Text() != want {
			t.Fatalf("the guard says %q, want %q", lines.Text(), want)
		}
		if want == "begun" {
			err = Host{Units: podmaster{&recorded{}, parent.Process.Pid}}.Harm(t.Context(), order)
		}
	}
	if err := errors.Join(err, orders.Close(), parent.Wait()); err != nil {
		t.Errorf("podmaster or its guard was hit, too: %v", err)
	}
	u := &recorded{}
	for _, unit := range []string{"podmaster@x", "podmaster@y"} {
		if err := (Host{Units: podmaster{u, 0}}).Harm(t.Context(), Request{Action: KillProgram, Unit: unit}); !errors.Is(err, units.ErrNotRunning) || u.told() != "" {
			t.Errorf("%s without a program: %v, and did %s", unit, err, u.told())
		}
	}
}

// Podmaster is killed alone: what it runs must be ended by its guard, as after a real failure.
func TestOnlyPodmasterIsKilled(t *testing.T) {
	parent := exec.CommandContext(t.Context(), "sh", "-c", "sleep 1000 & echo $!; wait")
	out := must.Get(parent.StdoutPipe())(t)
	must.Do(t, parent.Start())
	var child int
	must.Get(fmt.Fscan(out, &child))(t)
	defer func() { _ = syscall.Kill(child, syscall.SIGKILL) }()
	must.Do(t, (Host{Units: podmaster{&recorded{}, parent.Process.Pid}}).Harm(t.Context(), Request{Action: KillPodmaster, Unit: "podmaster@x"}))
	if err := parent.Wait(); err == nil || syscall.Kill(child, 0) != nil {
		t.Errorf("podmaster ended with %v; its child is gone: %v", err, syscall.Kill(child, 0))
	}
}

// If the command never ends the failure, the agent does, even if it was restarted meanwhile.
func TestHarmIsHealedWhenItsTimeIsOver(t *testing.T) {
	file := filepath.Join(t.TempDir(), "drill.json")
	u := &recorded{}
	synctest.Test(t, func(t *testing.T) {
		must.Do(t, target(file, u).Do(t.Context(), Request{Action: Freeze, Unit: "a", Seconds: 30}))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- target(file, u).Run(ctx) }()
		time.Sleep(29 * time.Second)
		synctest.Wait()
		if got := u.told(); strings.Contains(got, "continued") {
			t.Errorf("before its time: %s", got)
		}
		u.mu.Lock()
		u.fail = errors.New("the supervisor starts")
		u.mu.Unlock()
		time.Sleep(10 * time.Second)
		u.mu.Lock()
		u.fail = nil
		u.mu.Unlock()
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if o, err := target(file, u).read(); err != nil || o != nil {
			t.Errorf("not healed after its time: %+v, %v; %s", o, err, u.told())
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// A drill ends if its process is gone. One that cannot be ended says so once, however often it is tried.
func TestARepairThatFails(t *testing.T) {
	for fail, want := range map[error]string{
		units.ErrNotRunning:  "freeze ok, heal ok",
		units.ErrNoUnit:      "freeze ok, heal ok",
		errors.New("no bus"): "freeze ok, heal no bus, heal ok",
	} {
		u := &recorded{}
		x := target(filepath.Join(t.TempDir(), "drill.json"), u)
		var told []string
		x.Record = func(e event.Event) { told = append(told, e.Action+" "+e.Result) }
		must.Do(t, x.Do(t.Context(), Request{Action: Freeze, Unit: "a", Seconds: 30}))
		u.fail = fail
		for range 5 {
			_ = x.Heal(t.Context())
		}
		u.fail = nil
		if errors.Is(fail, units.ErrNotRunning) || errors.Is(fail, units.ErrNoUnit) {
			u.fail = fail
		}
		if err := x.Heal(t.Context()); err != nil || strings.Join(told, ", ") != want {
			t.Errorf("%v: %v, events %q, want %q", fail, err, told, want)
		}
	}
}

func TestOrdersThatAreRefused(t *testing.T) {
	for what, o := range map[string]Request{
		"no time": {Action: Kill, Unit: "a"}, "too long": {Action: Kill, Unit: "a", Seconds: 1e9}, "no action": {Action: "burn", Unit: "a", Seconds: 1},
	} {
		u := &recorded{}
		x := target(filepath.Join(t.TempDir(), "drill.json"), u)
		body := must.Get(json.Marshal(o))(t)
		w := httptest.NewRecorder()
		x.ServeHTTP(deadlines{w}, httptest.NewRequest(http.MethodPost, Path, bytes.NewReader(body)))
		if w.Code != http.StatusConflict || u.told() != "" {
			t.Errorf("%s: %d %s, and did %q", what, w.Code, w.Body, u.told())
		}
		if o, err := x.read(); o != nil || err != nil {
			t.Errorf("%s: %+v, %v is left", what, o, err)
		}
	}
}

// deadlines is a ResponseRecorder that accepts deadlines.
type deadlines struct{ *httptest.ResponseRecorder }

func (deadlines) SetWriteDeadline(time.Time) error { return nil }

func healthy() *status.Report {
	r := &status.Report{Verdict: status.Healthy}
	r.Etcd.Leader = "m1"
	for i, name := range []string{"m1", "m2", "m3"} {
		r.APIServers = append(r.APIServers, status.APIServer{Master: name})
		role := status.RoleVoter
		if i == 0 {
			role = status.RoleLeader
		}
		r.Etcd.Members = append(r.Etcd.Members, status.Member{Name: name, Role: role, Reachable: true, Leader: r.Etcd.Leader})
	}
	r.Singletons = []status.Singleton{{Name: "kube-scheduler", Holder: "m2"}, {Name: "kube-controller-manager", Holder: "m1"}}
	return r
}

var judgements = []struct {
	what, fault, on string
	change          func(*status.Report)
	want, refusal   string
}{
	{"a machine, not this one", "cut-power", "", nil, "m2", ""},
	{"this machine", "cut-network", "m3", nil, "", "this command runs on m3"},
	{"this machine's API server", "kill-apiserver", "m3", nil, "m3", ""},
	{"two voters", "fill-disk", "", func(r *status.Report) { r.Etcd.Members = r.Etcd.Members[:2] }, "", "cannot do without any"},
	{"any master", "kill-apiserver", "", nil, "m3", ""},
	{"the one that was asked for", "kill-apiserver", "m1", nil, "m1", ""},
	{"the leader", "freeze-etcd-leader", "", nil, "m1", ""},
	{"a follower", "freeze-etcd-follower", "", nil, "m3", ""},
	{"the holder", "stop-scheduler", "", nil, "m2", ""},
	{"whose program", "freeze-program", "", nil, "m2", ""},
	{"not the leader", "kill-etcd-leader", "m2", nil, "", "is not on m2, but on m1"},
	{"a sick cluster", "kill-apiserver", "", func(r *status.Report) {
		r.Verdict, r.Reasons = status.Degraded, []status.Reason{{Text: "m2 is lost"}}
	}, "", "m2 is lost"},
	{"a sick add-on is no reason", "kill-apiserver", "m2", func(r *status.Report) {
		r.Verdict, r.Reasons = status.Degraded, []status.Reason{{Level: status.LevelDegraded, Code: status.CodeAddonFailed}}
	}, "m2", ""},
	{"what somebody has drained", "drain-apiserver", "", func(r *status.Report) {
		r.Reasons = []status.Reason{{Level: status.Warning, Code: status.CodeBackendDrained, Text: "m2 is drained"}}
	}, "", "m2 is drained"},
	{"what is being upgraded", "kill-apiserver", "", func(r *status.Report) {
		r.Reasons = []status.Reason{{Level: status.Warning, Code: status.CodeUpgrade, Text: "an upgrade is under way"}}
	}, "", "an upgrade is under way"},
	{"one master", "kill-apiserver", "", func(r *status.Report) { r.APIServers = r.APIServers[:1] }, "", "at least 3"},
}

// Each of the misjudgements breaks one rule, by changing the report or the requested master.
var misjudgements = map[string]func(r *status.Report, on string){
	"a sick cluster gets one more failure": func(r *status.Report, _ string) { r.Verdict = status.Healthy },
	"what somebody has drained is no reason": func(r *status.Report, _ string) {
		r.Reasons = slices.DeleteFunc(r.Reasons, func(x status.Reason) bool { return slices.Contains(conflictingCodes, x.Code) })
	},
	"nobody needs to be left": func(r *status.Report, _ string) {
		r.APIServers = append(r.APIServers, status.APIServer{Master: "m2"}, status.APIServer{Master: "m3"})
	},
	"any master may suffer": func(r *status.Report, on string) { r.Etcd.Leader = cmp.Or(on, r.Etcd.Leader) },
	"etcd needs no majority": func(r *status.Report, _ string) {
		r.Etcd.Members = append(r.Etcd.Members, status.Member{Name: "m3", Role: status.RoleVoter, Reachable: true, Leader: r.Etcd.Leader})
	},
}

// judgementFault returns what is judged wrongly on m3 with a mistake; empty: nothing.
func judgementFault(mistake func(*status.Report, string), here string) string {
	for _, k := range judgements {
		r := healthy()
		if k.change != nil {
			k.change(r)
		}
		mistake(r, k.on)
		for _, f := range Faults() {
			if f.Name != k.fault {
				continue
			}
			got, err := Judge(r, f, k.on, here)
			if got != k.want || (err != nil) != (k.refusal != "") || err != nil && !strings.Contains(err.Error(), k.refusal) {
				return k.what + ": " + got
			}
		}
	}
	return ""
}

func TestWhoSuffersAndWhenNot(t *testing.T) {
	right := func(*status.Report, string) {}
	if fault := judgementFault(right, "m3"); fault != "" {
		t.Error(fault)
	}
	if judgementFault(right, "") == "" {
		t.Error("no test notices if the machine that measures can fail itself")
	}
	for what, mistake := range misjudgements {
		if judgementFault(mistake, "m3") == "" {
			t.Errorf("no test notices if %s", what)
		}
	}
}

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

func TestNoMachineFailsBeyondTheLimitOfSilentNodes(t *testing.T) {
	for _, c := range []struct {
		nodes   status.Failover
		refused bool
	}{
		{status.Failover{Unwatched: 1}, false},
		{status.Failover{Limit: 1, Held: 2}, true},
		{status.Failover{Limit: 1, Silent: []status.SilentNode{{Name: "w1"}}}, true},
		{status.Failover{Limit: 2, Silent: []status.SilentNode{{Name: "w1"}}}, false},
	} {
		r := healthy()
		r.Failover = &c.nodes
		for _, f := range Faults() {
			if f.Name != "cut-power" && f.Name != "kill-apiserver" {
				continue
			}
			if _, err := Candidates(r, f, ""); (err != nil) != (c.refused && f.Name == "cut-power") {
				t.Errorf("%s with %+v: %v", f.Name, c.nodes, err)
			}
		}
	}
}
