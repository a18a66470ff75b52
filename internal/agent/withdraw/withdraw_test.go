package withdraw

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/internal/units"
)

// stories have a look every 5 s: + the cluster needs the master, - it does not. Below are the wishes.
var stories = [][2]string{
	{"---", "___"},
	{"+-", "?_"},
	{"++", "?S"},
	{"-+-+-", "_____"},
	{"-++-------", "__SSSSSSS_"},
	{"-++----+----", "__SSSSSSSSSS"},
}

func tell(next func(*rule, bool, time.Time) desiredState) (wrong []string) {
	for _, story := range stories {
		r, got := &rule{}, ""
		for i, evaluate := range story[0] {
			got += string("?_S"[next(r, evaluate == '+', time.Unix(int64(1000+5*i), 0))])
		}
		if got != story[1] {
			wrong = append(wrong, story[0]+" gives "+got)
		}
	}
	return wrong
}

func TestRuleAndItsMutants(t *testing.T) {
	for _, wrong := range tell((*rule).next) {
		t.Error(wrong)
	}
	for name, mutant := range map[string]func(*rule, bool, time.Time) desiredState{
		"it never serves again": func(r *rule, _ bool, now time.Time) desiredState { return r.next(false, now) },
		"one look is enough": func(r *rule, needed bool, now time.Time) desiredState {
			r.next(needed, now.Add(-serveAfter))
			return r.next(needed, now)
		},
		"it withdraws again at once": func(r *rule, needed bool, now time.Time) desiredState {
			if !needed {
				r.desired = leaveAlone
			}
			return r.next(needed, now)
		},
	} {
		if len(tell(mutant)) == 0 {
			t.Errorf("the mutant %q is not caught", name)
		}
	}
}

// machine is m1, and what it sees of its cluster.
type machine struct {
	marker string
	units.Manager
	mu      sync.Mutex
	active  map[string]string
	state   string // of its record; empty: none
	lost    bool   // m2 is
	noRead  bool
	outside bool
	leader  string
	now     time.Time
}

var allUnits = []string{"hactl-etcd", "kube-apiserver", "hactl-lb", "hactl-vip", "podmaster@kube-scheduler", "hactl-agent"}

func (m *machine) boot() {
	for _, unit := range allUnits {
		m.active[unit] = units.Active
	}
}

func (m *machine) set(unit, active string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.active[unit] = active
	return nil
}

func (m *machine) Start(_ context.Context, unit string) error { return m.set(unit, units.Active) }
func (m *machine) Stop(_ context.Context, unit string) error  { return m.set(unit, units.Inactive) }

func (m *machine) Units(context.Context) (all []units.State, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, unit := range allUnits {
		all = append(all, units.State{Name: unit, Active: m.active[unit]})
	}
	return all, nil
}

func (m *machine) peek(context.Context) (all downtime.Roster, _ error) {
	if m.state != "" {
		all.Records = []downtime.Record{{Maintenance: status.Maintenance{Machine: "m1", Role: status.AsMaster, State: m.state}}}
	}
	return all, nil
}

func (m *machine) keeper() *Keeper {
	return &Keeper{
		Self: "m1", Marker: m.marker, Manager: m, Peek: m.peek, Record: func(event.Event) {}, Outside: func() bool { return m.outside },
		Read: func(ctx context.Context) (downtime.Roster, error) {
			if m.noRead {
				return downtime.Roster{}, errors.New("no quorum")
			}
			return m.peek(ctx)
		},
		MoveLeader: func(context.Context) error { m.leader = "m3"; return nil },
		Report: func(context.Context) (*status.Report, error) {
			r := &status.Report{Etcd: status.Etcd{Quorum: status.Yes, Leader: m.leader}}
			for _, name := range []string{"m1", "m2", "m3"} {
				r.Etcd.Members = append(r.Etcd.Members, status.Member{Name: name, Reachable: name != "m2" || !m.lost, Leader: m.leader})
				r.APIServers = append(r.APIServers, status.APIServer{Master: name, Ready: status.Yes})
				r.Balancers = append(r.Balancers, status.Balancer{Name: name, Serving: status.Yes})
			}
			return r, nil
		},
	}
}

func TestAMaintenance(t *testing.T) {
	m := &machine{active: map[string]string{}, marker: filepath.Join(t.TempDir(), "withdrawn"), leader: "m1", now: time.Unix(1000, 0)}
	m.boot()
	k := m.keeper()
	const serving, away = "++++++", "+-+--+"
	for _, step := range []struct {
		what   string
		change func()
		want   string
	}{
		{"in service", func() {}, serving},
		{"its pods leave", func() { m.state = status.Draining }, serving},
		{"it withdraws", func() { m.state = status.Withdrawing }, away},
		{"it reboots", func() { m.state, k = status.ReadyToGo, m.keeper(); m.boot() }, away},
		{"m2 fails", func() { m.lost = true }, serving},
		{"m2 is back", func() { m.lost = false }, away},
		{"a new agent finds no quorum", func() { m.noRead, k = true, m.keeper() }, serving},
		{"the quorum is back", func() { m.noRead = false }, away},
		{"it ends on a removed master", func() { m.state, m.outside, k = status.Ending, true, m.keeper() }, away},
		{"it ends under a new agent", func() { m.outside, k = false, m.keeper() }, serving},
		{"once more", func() { m.state = status.ReadyToGo }, away},
		{"it is ended by force", func() { m.state = "" }, serving},
		{"and again", func() { m.state = status.ReadyToGo }, away},
		{"by force, while no agent runs", func() { m.state, k = "", m.keeper() }, serving},
		{"a person stops a unit", func() { m.active["kube-apiserver"] = units.Inactive }, "+-++++"},
		{"a new agent leaves it so", func() { k = m.keeper() }, "+-++++"},
	} {
		step.change()
		for range 40 {
			m.now = m.now.Add(every)
			k.step(t.Context(), m.now)
			k.jobs.Wait()
		}
		got := ""
		for _, unit := range allUnits {
			got += map[string]string{units.Active: "+", units.Inactive: "-"}[m.active[unit]]
		}
		if got != step.want || (k.Master() == "m1") != (m.state != "") {
			t.Fatalf("%s: the units are %s, want %s; in maintenance: %q", step.what, got, step.want, k.Master())
		}
	}
	if m.leader == "m1" {
		t.Error("it still leads")
	}
}
