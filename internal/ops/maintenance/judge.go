package maintenance

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/kube/drain"
	"github.com/hactl/hactl/internal/ops/restart"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/downtime"
)

// firstRelease is the first one whose agents follow the records.
const firstRelease = "v0.3.0"

// facts are everything that decides whether a machine may go down.
type facts struct {
	machine, role   string
	deleteUnmanaged bool
	roster          downtime.Roster

	report    *status.Report // nil for a worker
	upgrading bool

	node  *drain.Node  // nil: the machine is none
	nodes []drain.Node // nil: unknown, as on a worker
	pods  []drain.Pod  // on node
	alias string       // the node of a master that has joined under another name
}

// conflicts lists the obstacles that not even force overcomes.
func (f facts) conflicts() (why []string) {
	if other := f.roster.Master(); f.role == status.AsMaster && other != "" && other != f.machine {
		r, _ := f.roster.Of(other)
		why = append(why, r.String()+"; only one master can be at a time")
	}
	if own, is := f.roster.Of(f.machine); is && own.Role != f.role {
		why = append(why, fmt.Sprintf("%s is already in maintenance as a %s, not as a %s", f.machine, own.Role, f.role))
	}
	return why
}

// controlPlane lists why the control plane cannot do without the machine.
func (f facts) controlPlane() (why []string) {
	if f.role == status.AsWorker {
		return nil
	}
	for _, m := range f.report.Masters {
		if v := m.Agent.Version; v != "" && semver.Compare("v"+strings.TrimPrefix(v, "v"), firstRelease) < 0 {
			why = append(why, fmt.Sprintf("%s runs hactl %s, which knows no maintenance", m.Name, v))
		}
		if m.Name == f.machine && m.OwnEtcd != nil && m.OwnEtcd.Spare != nil && m.OwnEtcd.Spare.Takes {
			why = append(why, m.Name+" is replacing a lost master")
		}
	}
	if f.upgrading {
		why = append(why, "an upgrade is in progress")
	}
	if f.role == status.AsMaster {
		if err := restart.Needed(f.report, f.machine); err != nil {
			why = append(why, err.Error())
		}
	}
	return why
}

// workloads lists why the machine's pods cannot leave it.
func (f facts) workloads() (why []string) {
	if r, _ := f.roster.Of(f.alias); f.alias != "" && r.State != status.ReadyToGo {
		why = append(why, "it is also the node "+f.alias+", whose maintenance must begin first")
	}
	var unmanaged, unschedulable []drain.Pod
	for _, p := range f.pods {
		switch {
		case !p.Moves() || p.Terminating():
		case f.wouldBeLost(p):
			unmanaged = append(unmanaged, p)
		case f.unschedulable(p):
			unschedulable = append(unschedulable, p)
		}
	}
	if len(unmanaged) > 0 {
		why = append(why, "no controller would replace "+summarize(unmanaged)+" (--delete-unmanaged deletes such pods)")
	}
	if len(unschedulable) > 0 {
		why = append(why, "no other node that is ready and in service would take "+summarize(unschedulable))
	}
	if i := slices.IndexFunc(f.roster.Records, func(r downtime.Record) bool { return r.Machine != f.machine && r.State == status.Draining }); i >= 0 {
		if ordinary := (drain.Pod{}); len(unschedulable) == 0 && f.node != nil && f.node.Takes(ordinary) && f.unschedulable(ordinary) {
			why = append(why, "it is the last node that can take the pods of "+f.roster.Records[i].Machine)
		}
	}
	return why
}

func (f facts) wouldBeLost(p drain.Pod) bool { return !p.Managed() && !f.deleteUnmanaged }

// unschedulable reports whether no other node would take p.
func (f facts) unschedulable(p drain.Pod) bool {
	return f.nodes != nil && !slices.ContainsFunc(f.nodes, func(n drain.Node) bool {
		_, away := f.roster.Of(n.Name)
		return n.Name != f.machine && !away && n.Takes(p)
	})
}

// summarize names the first few.
func summarize[T any](all []T) string {
	const most = 3
	var names []string
	for _, item := range all[:min(len(all), most)] {
		names = append(names, fmt.Sprint(item))
	}
	if len(all) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(all)-most)
	}
	return strings.Join(names, ", ")
}

// stillServes says what has not left a master yet; empty: everything has.
func stillServes(r *status.Report, name string) string {
	var held []string
	for _, m := range r.Masters {
		if m.Name == name && m.Agent.Reachable && m.Processes == nil { // an API server closes its port before it ends
			return "the agent of " + name + " has not reported its units"
		}
		for _, p := range m.Processes {
			if m.Name == name && status.Withdraws(p.Name) && p.Active != "inactive" && p.Active != "failed" {
				held = append(held, p.Name)
			}
		}
	}
	if len(held) == 0 && slices.ContainsFunc(r.APIServers, func(a status.APIServer) bool {
		answers := a.Live == status.Yes || a.Ready == status.Yes
		return a.Master == name && answers
	}) {
		held = append(held, "its API server")
	}
	for _, s := range r.Singletons {
		if s.Holder == name && !s.Extra && !s.Paused {
			held = append(held, "the lease of "+s.Name)
		}
	}
	if r.VIP.HeldBy() == name && !r.VIP.Paused {
		held = append(held, "the virtual IP")
	}
	if r.Etcd.Leader == name {
		held = append(held, "etcd's leadership")
	}
	if len(held) == 0 {
		return ""
	}
	return "the agent of " + name + " has yet to stop or hand over " + strings.Join(held, ", ")
}

// whyNotReady says why a master or spare is not fully in service; empty: it is.
func whyNotReady(r *status.Report, name, role string) string {
	if !slices.ContainsFunc(r.Masters, func(m status.Master) bool { return m.Name == name && m.Agent.Reachable }) {
		return "the agent of " + name + " does not respond"
	}
	for _, x := range r.Reasons {
		if x.Level != status.Warning && x.Code != status.CodeMaintenance && strings.HasPrefix(x.Place()+"/", name+"/") {
			return x.Text
		}
	}
	if role == status.AsSpare {
		return ""
	}
	v := restart.Reported(r, name)
	for _, part := range []struct {
		what string
		all  []restart.Instance
	}{{"etcd member", v.Members}, {"API server", v.APIServers}, {"load balancer", v.Balancers}} {
		if !slices.ContainsFunc(part.all, func(i restart.Instance) bool { return i.Own && i.Up && !i.Learner }) {
			return fmt.Sprintf("the %s of %s is not ready", part.what, name)
		}
	}
	for _, b := range r.Balancers {
		for _, k := range b.Backends {
			if k.Name == name && k.State != status.BackendReady && k.State != status.BackendDrained && k.State != status.BackendRemoved {
				return fmt.Sprintf("the balancer of %s does not use %s yet", b.Name, name)
			}
		}
	}
	for _, s := range r.Singletons {
		if !s.Extra && !s.Paused && s.Holder != name && !slices.Contains(s.Waiting, name) {
			return name + " is no candidate for " + s.Name + " yet"
		}
	}
	return ""
}
