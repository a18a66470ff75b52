package dashboard

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/status"
)

// view is what page.html shows.
type view struct {
	Cluster  string
	Verdict  string
	Means    string // what the health means for the cluster's users
	Endures  string // how many more masters may fail; empty: none, or the reasons say so
	Tone     status.Tone
	At       time.Time
	Causes   []causeView
	Unknown  []string
	Address  []cellView
	Masters  []masterView
	Nodes    *nodesView
	Flows    flows
	Addons   []status.Addon
	Gauges   []gauge
	Spans    []spanView
	Span     string // the period that Timeline and Plots show
	Timeline drawing
	Plots    []plot
	Silent   string // which masters' events are missing
}

type spanView struct {
	Name    string
	Current bool
}

// masterView is one machine.
type masterView struct {
	Name, Address string
	Tone          status.Tone
	Cells         []cellView
	Holds         []string // the singletons that run here, with their tokens
	HoldsUnknown  bool     // Holds may be out of date
	Waits         []string // those that could start here if their holder were lost
	Processes     []processView
}

// processView is one process in detail.
type processView struct {
	Name, State string
	Since       string // empty: unknown
	Restarts    string // empty: none
}

// cellView is a part of a machine, with a few metrics.
type cellView struct {
	status.Cell
	More string
}

// draw turns a snapshot into the page's content. It is pure.
func draw(l snapshot, spanName string) view {
	r := l.report
	v := view{Cluster: r.Cluster, Verdict: string(r.Verdict), Means: meaning(r), Endures: faultTolerance(r), Tone: toneOf(r),
		At: r.Time, Gauges: gauges(r), Addons: r.Addons}
	v.Address, v.Nodes = address(r), l.nodes.view(r.Failover)
	open := ongoing(l.events)
	for _, c := range status.Causes(r.Reasons) {
		v.Causes = append(v.Causes, viewCause(r, c, open))
	}
	for _, u := range r.Unknown {
		v.Unknown = append(v.Unknown, fmt.Sprintf("%s of %s: %s", u.What, u.Object, u.Why))
	}
	var names []string
	for i := range r.Masters {
		v.Masters = append(v.Masters, viewMaster(r, &r.Masters[i]))
		names = append(names, r.Masters[i].Name)
	}
	offered, shown := spansOf(l, spanName)
	for _, s := range offered {
		v.Spans = append(v.Spans, spanView{s.Name, s == shown})
	}
	since := r.Time.Add(-shown.Length)
	v.Span, v.Timeline = shown.Name, timeline(l.events, names, since, r.Time)
	serving := slices.DeleteFunc(slices.Clone(names), r.IsSpare)
	v.Flows, v.Plots = drawFlows(r, serving), plots(l, serving, since, r.Time)
	switch {
	case l.why != "":
		v.Silent = "The masters' events could not be read: " + l.why
		v.Timeline.markUnknown(names, nil, nil)
	case len(l.silent) > 0:
		v.Silent = "No response from " + strings.Join(l.silent, ", ") + ": what happens there now is not known."
		v.Timeline.markUnknown(l.silent, l.events, open)
	}
	return v
}

func toneOf(r *status.Report) status.Tone {
	switch {
	case !r.Answered:
		return status.ToneUnknown
	case r.Verdict == status.Healthy && len(r.Reasons) == 0:
		return status.ToneGood
	case r.Verdict != status.Down:
		return status.ToneWarning
	default:
		return status.ToneBad
	}
}

// notes are the cells for problems that no other cell shows, by the code of the reason: the part, and
// its state.
var notes = map[string][2]string{
	status.CodeAgentPartFailing: {"agent", "a part fails"},
	status.CodeDiskLow:          {"disk", "nearly full"}, status.CodeClockSkew: {"clock", "is off"}, status.CodePortBlocked: {"network", "blocked"},
	status.CodeGossipLost: {"network", "disturbed"}, status.CodeCertificateOverdue: {"renewal", "fails"},
	status.CodeWatchdogHeld: {"repair", "given up for now"}, status.CodeMasterMarked: {"repair", "given up"}, status.CodeWatchdogPaused: {"repair", "paused"},
}

func serves(r *status.Report, master string) bool {
	return slices.ContainsFunc(r.Balancers, func(b status.Balancer) bool { return b.Name == master && b.Serving == status.Yes })
}

func viewMaster(r *status.Report, m *status.Master) masterView {
	v := masterView{Name: m.Name, Address: m.Address, Tone: status.ToneGood}
	worse := func(t status.Tone) {
		order := []status.Tone{status.ToneGood, status.ToneUnknown, status.ToneWarning, status.ToneBad}
		v.Tone = order[max(slices.Index(order, v.Tone), slices.Index(order, t))]
	}
	for _, c := range status.Cells(r, m) {
		k := cellView{c, figures(r, m, c.Part)}
		switch {
		case c.Share == nil:
		case c.Part == "processes":
			k.Word = fmt.Sprintf("%d of %d run", c.Share.N, c.Share.Of)
		default:
			k.More = fmt.Sprintf("%d/%d API servers%s", c.Share.N, c.Share.Of, k.More)
			if serves(r, m.Name) { // the missing API servers are on other masters
				c.Tone = status.ToneGood
			}
		}
		k.More = strings.TrimPrefix(k.More, " · ")
		worse(c.Tone)
		v.Cells = append(v.Cells, k)
	}
	for _, reason := range r.Reasons {
		if place := reason.Place(); place != m.Name && !strings.HasPrefix(place, m.Name+"/") {
			continue
		}
		worse(status.ToneWarning)
		if n, is := notes[reason.Code]; is {
			v.Cells = append(v.Cells, cellView{status.Cell{Part: n[0], Word: n[1], Tone: status.ToneWarning}, ""})
		}
	}
	for _, p := range m.Processes {
		k := processView{Name: p.Name, State: p.Active}
		if !p.Since.IsZero() {
			k.Since = clock(p.Since, r.Time)
		}
		if p.Restarts > 0 {
			k.Restarts = fmt.Sprintf("restarts: %d, last: %s", p.Restarts, cmp.Or(p.LastExit, "not known why"))
		}
		v.Processes = append(v.Processes, k)
	}
	if r.VIP.HeldBy() == m.Name {
		v.Holds = append(v.Holds, "virtual IP "+r.VIP.Addresses[0])
	}
	for _, s := range r.Singletons {
		v.HoldsUnknown = v.HoldsUnknown || s.Known != status.Linearizable
		switch {
		case s.Holder == m.Name:
			v.Holds = append(v.Holds, fmt.Sprintf("%s · token %d", s.Name, s.Token))
		case s.Known == status.Linearizable && slices.Contains(s.Waiting, m.Name):
			v.Waits = append(v.Waits, s.Name)
		}
	}
	return v
}

// figures returns a part's latency and load. Each metric begins with a dot.
func figures(r *status.Report, m *status.Master, part string) string {
	var all strings.Builder
	add := func(format string, args ...any) { fmt.Fprintf(&all, " · "+format, args...) }
	took := func(what string, s status.Seconds) {
		if s > 0 {
			add("%s%.0f ms", what, max(1, 1000*float64(s)))
		}
	}
	switch part {
	case "etcd":
		for _, e := range r.Etcd.Members {
			if e.Name == m.Name && len(e.Alarms) > 0 && e.Role == status.RoleLeader {
				add("leader") // the cell shows the alarm instead
			}
			if e.Name == m.Name && e.DBSize > 0 {
				add("%d MiB", e.DBSize>>20)
				took("", e.Latency)
			}
		}
		if m.OwnEtcd != nil {
			took("disk ", m.OwnEtcd.Sync)
		}
	case "API server":
		connections := 0
		for _, b := range r.Balancers {
			for _, k := range b.Backends {
				if k.Name == m.Name {
					connections += k.Connections
				}
			}
		}
		for _, a := range r.APIServers {
			if a.Master == m.Name && a.Ready == status.Yes {
				add("%d connections", connections)
				took("", a.Latency)
			}
		}
	case "balancer":
		for _, b := range r.Balancers {
			if b.Name == m.Name && b.Serving == status.Yes && b.Backends != nil {
				add("%d connections", b.Connections)
				took("", b.Latency)
			}
		}
	case "processes":
		for _, p := range m.Processes {
			switch {
			case p.Active != "active" && !r.IsSpare(m.Name):
				add("%s %s", strings.TrimPrefix(p.Name, "podmaster@"), p.Active)
			case p.Restarts >= status.FlapRestarts && r.Time.Sub(p.Since) < status.FlapWindow:
				add("%s restarted %d times", p.Name, p.Restarts)
			}
		}
	}
	return all.String()
}

// address returns what the page says about the address that people use; nothing if the cluster has none.
func address(r *status.Report) (cells []cellView) {
	if v := r.VIP; v != nil {
		c := cellView{Cell: status.Cell{Part: "virtual IP " + strings.Join(v.Addresses, ", "), Word: "on no master", Tone: status.ToneBad}}
		switch {
		case v.HeldBy() != "" && len(v.Waiting) > 0:
			c.Word, c.Tone, c.More = "on "+v.Holder, status.ToneGood, "standby: "+strings.Join(v.Waiting, ", ")
		case v.HeldBy() != "":
			c.Word, c.Tone, c.More = "on "+v.Holder, status.ToneWarning, "no standby"
		case r.Etcd.Quorum == status.No:
			c.More = "etcd has no quorum"
		case v.Known != status.Linearizable:
			c.Word, c.Tone = "holder unknown", status.ToneUnknown
		case v.Paused:
			c.More = "paused"
		}
		cells = append(cells, c)
	}
	if f := r.FrontDoor; f != nil {
		c := cellView{status.Cell{Part: "https://" + f.Address, Word: "unknown", Tone: status.ToneUnknown}, f.Why}
		switch f.Serving {
		case status.Yes:
			c.Word, c.Tone, c.More = "serving", status.ToneGood, fmt.Sprintf("%.0f ms", max(1, 1000*float64(f.Latency)))
		case status.No:
			c.Word, c.Tone = "not serving", status.ToneBad
		}
		cells = append(cells, c)
	}
	return cells
}
