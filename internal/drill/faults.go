package drill

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/status"
)

// Fault is a failure that can be caused.
type Fault struct {
	Name   string
	What   string // in a sentence
	Action Action
	part   part
}

// part is the part of a master that fails.
type part struct {
	name, what string
	unit       string
	on         func(*status.Report) []string // the masters that have it
	can        []Action
}

var (
	all   = []Action{Kill, Freeze, Stop}
	parts = []part{
		{"apiserver", "an API server", "kube-apiserver", serving, []Action{Kill, Freeze, Stop, Drain}},
		{"etcd-leader", "etcd's leader", "hactl-etcd", func(r *status.Report) []string { return []string{r.Etcd.Leader} }, all},
		{"etcd-follower", "another member of etcd", "hactl-etcd", followers, all},
		{balancer, "a load balancer", "hactl-lb", serving, all},
		{"scheduler", "the scheduler with its podmaster", "podmaster@kube-scheduler", holder("kube-scheduler"), all},
		{"controller-manager", "the controller manager with its podmaster", "podmaster@kube-controller-manager", holder("kube-controller-manager"), all},
		ofSingleton(programs, config.KubeScheduler),
		ofSingleton(podmasters, config.KubeScheduler),
		{"agent", "an agent", "hactl-agent", serving, []Action{Kill, Freeze}}, // a stopped agent could not end the failure
	}
	machine = part{"", "a master", "host", serving, nil}
	does    = map[Action]string{
		Kill: "%s is killed", Freeze: "%s hangs: it exists, but does nothing", Stop: "%s is stopped gracefully",
		Drain: "%s gets no new connections from any balancer",
	}
)

// Names of parts.
const (
	programs   = "program"
	podmasters = "podmaster"
	balancer   = "balancer"
)

// ofSingleton is the program of a singleton without its podmaster, or the podmaster alone.
func ofSingleton(name, singleton string) part {
	return part{name, "the " + name + " of " + singleton, "podmaster@" + singleton, holder(singleton), []Action{Kill, Freeze}}
}

func (f Fault) ofSingleton() bool { return f.part.name == programs || f.part.name == podmasters }

func (p part) fault(a Action) Fault {
	return Fault{string(a) + "-" + p.name, fmt.Sprintf(does[a], p.what), a, p}
}

// Of returns the same failure of another singleton's program or podmaster. If f is no such failure, it
// returns f and false.
func (f Fault) Of(singleton string) (Fault, bool) {
	if !f.ofSingleton() {
		return f, false
	}
	return ofSingleton(f.part.name, singleton).fault(f.Action), true
}

// BreaksBalancer reports whether f breaks a load balancer that should soon work again. Only its own clients
// can tell how soon.
func (f Fault) BreaksBalancer() bool { return f.part.name == balancer && f.Action != Stop }

// HitsMachine reports whether f is a failure of a whole machine, which the pods on it notice, too.
func (f Fault) HitsMachine() bool { return f.part.unit == machine.unit }

// Faults lists all failures, by part.
func Faults() []Fault {
	var all []Fault
	for _, p := range parts {
		for _, a := range p.can {
			all = append(all, p.fault(a))
		}
	}
	for _, f := range []struct {
		action Action
		what   string
	}{
		{CutNetwork, "a master is cut off: clients and other masters can only reach its agent"},
		{SlowNetwork, "a master's network is bad: it loses a fifth of the cluster's packets"},
		{FillDisk, fmt.Sprintf("a master's disk is full: only %d MiB are left", spared>>20)},
		{CutPower, "a master loses its power, and boots again"},
	} {
		all = append(all, Fault{string(f.action), f.what, f.action, machine})
	}
	return all
}

func serving(r *status.Report) []string {
	var names []string
	for _, s := range r.APIServers {
		names = append(names, s.Master)
	}
	return names
}

func followers(r *status.Report) []string {
	var names []string
	for _, m := range r.Etcd.Members {
		if m.Role == status.RoleVoter {
			names = append(names, m.Name)
		}
	}
	return names
}

func holder(singleton string) func(*status.Report) []string {
	return func(r *status.Report) []string {
		for _, s := range r.Singletons {
			if s.Name == singleton && s.Holder != "" {
				return []string{s.Holder}
			}
		}
		return nil
	}
}

// conflictingCodes are states in which the cluster can be healthy, but which a drill's repair would end, which would
// disturb its clients, or which it would disturb.
var conflictingCodes = []string{status.CodeBackendDrained, status.CodeSingletonPaused, status.CodeWatchdogPaused, status.CodeUpgrade}

// Judge chooses the master on which to cause f: on, unless that is empty. It returns an error if f must not
// be caused now. here is the master on which this command runs, if any: a whole machine only fails elsewhere.
func Judge(r *status.Report, f Fault, on, here string) (string, error) {
	can, err := Candidates(r, f, here)
	switch {
	case err != nil:
		return "", err
	case on == "":
		return can[len(can)-1], nil
	case f.HitsMachine() && on == here:
		return "", fmt.Errorf("this command runs on %s and could not report the result; run it on another master", on)
	case !slices.Contains(can, on):
		return "", fmt.Errorf("%s is not on %s, but on %s", f.part.what, on, strings.Join(can, ", "))
	}
	return on, nil
}

// Candidates returns the masters on which f can be caused now: at least one, or an error.
func Candidates(r *status.Report, f Fault, here string) ([]string, error) {
	if !r.ControlPlaneHealthy() {
		why := "part of its state is unknown"
		if len(r.Reasons) > 0 {
			why = r.Reasons[0].Text
		}
		return nil, fmt.Errorf("the cluster is %s: %s", r.Verdict, why)
	}
	for _, reason := range r.Reasons {
		if slices.Contains(conflictingCodes, reason.Code) {
			return nil, fmt.Errorf("not now: %s", reason.Text)
		}
	}
	if n := r.Failover; f.HitsMachine() && !n.Calm() && max(len(n.Silent), n.Held) >= n.Limit {
		return nil, fmt.Errorf("not now: with one more silent node, there would be more than the %d that hactl acts on", n.Limit)
	}
	if n := len(serving(r)); n < 3 {
		return nil, fmt.Errorf("%d master(s) serve, but a drill needs at least 3, so that the others can continue", n)
	}
	if err := restart.May(restart.Reported(r, r.Etcd.Leader), restart.Etcd, restart.Optional); err != nil {
		return nil, err // all members are healthy, so the answer is the same for each
	}
	can := f.part.on(r)
	if f.HitsMachine() {
		can = slices.DeleteFunc(can, func(m string) bool { return m == here })
	}
	if len(can) == 0 {
		return nil, fmt.Errorf("no master has %s", f.part.what)
	}
	return can, nil
}

// Requests returns the requests that cause f, by the master whose agent gets each one.
func (f Fault) Requests(r *status.Report, on string) map[string]Request {
	switch {
	case f.ofSingleton():
		return map[string]Request{on: {Drill: f.Name, Action: Action(f.Name), Unit: f.part.unit}}
	case f.Action != Drain:
		return map[string]Request{on: {Drill: f.Name, Action: f.Action, Unit: f.part.unit}}
	}
	requests := map[string]Request{}
	for _, m := range serving(r) {
		requests[m] = Request{Drill: f.Name, Action: Drain, Unit: on}
	}
	return requests
}

// VIPFaults lists the failures that only a cluster with frontDoor.vip has.
func VIPFaults() []Fault {
	p := part{"vip", "the process that holds the virtual IP", config.VIPUnit, vipHolder, all}
	return []Fault{p.fault(Kill), p.fault(Freeze), p.fault(Stop)}
}

// faultsOf lists the failures that r's cluster has.
func faultsOf(r *status.Report) []Fault {
	if r.VIP == nil {
		return Faults()
	}
	return append(Faults(), VIPFaults()...)
}

func vipHolder(r *status.Report) []string {
	if holder := r.VIP.HeldBy(); holder != "" {
		return []string{holder}
	}
	return nil
}

// ChooseTarget is like Judge, but prefers the holder of the virtual IP, through which the clients go.
func ChooseTarget(r *status.Report, f Fault, on, here string) (string, error) {
	if can, _ := Candidates(r, f, here); on == "" && slices.Contains(can, r.VIP.HeldBy()) {
		on = r.VIP.HeldBy()
	}
	return Judge(r, f, on, here)
}
