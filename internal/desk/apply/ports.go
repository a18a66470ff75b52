package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/preflight/probe"
)

// portTrial tries the ports between each new machine and a few hubs, in both directions. The hubs are the masters
// and one worker, so the work grows with the number of workers, and not with its square. Ports between two
// machines that are already in the cluster are never tried.
type portTrial struct {
	cluster *config.Cluster
	hubs    []*inspection // none: nothing is tried

	mu     sync.Mutex
	closed map[*inspection]map[string][]string // by target and source: its ports, each with the reason
}

// newPortTrial chooses the hubs. A restore only concerns the masters, and an adoption changes no node.
func (c *checks) newPortTrial(all []*inspection) *portTrial {
	p := &portTrial{cluster: c.Cluster, closed: map[*inspection]map[string][]string{}}
	if c.Adopt != "" || c.ignores(preflight.CheckFirewall) || !slices.ContainsFunc(all, func(in *inspection) bool { return in.isNew }) {
		return p
	}
	var worker *inspection
	for _, in := range all {
		f := c.found.Machines[in.of.Name]
		runs := f.Role == plan.Worker && f.Current
		switch {
		case in.of.Master:
			p.hubs = append(p.hubs, in)
		case c.Backup != nil:
		case worker == nil:
			if in.isNew || runs {
				worker = in
			}
		case worker.isNew && runs: // a worker that runs is the better hub
			worker = in
		}
	}
	if worker != nil {
		p.hubs = append(p.hubs, worker)
	}
	return p
}

// connect starts a machine's end. It only listens on a new machine: on the others, the ports are their services'.
func (p *portTrial) connect(ctx context.Context, in *inspection) {
	if !in.usable {
		return
	}
	var ports []netip.AddrPort
	for _, hub := range p.hubs {
		for _, f := range preflight.Flows(p.cluster, hub.of, in.of) {
			if in.isNew && f.Network == "tcp" && !slices.Contains(ports, f.To) {
				ports = append(ports, f.To)
			}
		}
	}
	d := in.begin(ctx, in.program, "preflight", "--probe")
	in.dialogs = append(in.dialogs, d)
	if c, err := probe.Connect(ctx, d, ports); err == nil {
		in.prober = c
	} else if ctx.Err() == nil {
		in.say("warning Firewall: its hactl is too old to try ports, or did not answer; only its own TCP ports are tried")
	}
}

// try tries the flows between a machine and the others.
func (p *portTrial) try(ctx context.Context, in *inspection, others []*inspection) error {
	type attempt struct {
		from, to *inspection
		preflight.Flow
	}
	var attempts []attempt
	for _, other := range others {
		for _, pair := range [][2]*inspection{{in, other}, {other, in}} {
			from, to := pair[0], pair[1]
			eitherIsNew := from.isNew || to.isNew
			if eitherIsNew && from.prober != nil && to.usable {
				for _, f := range preflight.Flows(p.cluster, from.of, to.of) {
					attempts = append(attempts, attempt{from, to, f})
				}
			}
		}
	}
	return each(len(attempts), attempts, func(a attempt) error {
		why, err := a.from.prober.Try(ctx, a.to.prober, a.Flow)
		if why != "" {
			p.mu.Lock()
			defer p.mu.Unlock()
			if p.closed[a.to] == nil {
				p.closed[a.to] = map[string][]string{}
			}
			port := fmt.Sprintf("%d/%s", a.To.Port(), a.Network)
			if a.To.Addr().String() != a.to.of.Address {
				port = fmt.Sprintf("%s/%s", a.To, a.Network)
			}
			p.closed[a.to][a.from.of.Name] = append(p.closed[a.to][a.from.of.Name], port+" ("+why+")")
		}
		return err
	})
}

// finish tries the hubs among each other, and returns a fault for each of the machines that has closed ports.
func (p *portTrial) finish(ctx context.Context, all []*inspection) error {
	faults := []error{each(len(p.hubs), p.hubs, func(hub *inspection) error {
		return fault(hub.of.Name, p.try(ctx, hub, p.hubs[:slices.Index(p.hubs, hub)]))
	})}
	shown := map[string]string{} // the machine for which the same rules were printed
	for _, in := range all {
		if p.closed[in] != nil {
			faults = append(faults, fault(in.of.Name, exitcode.Errorf(exitcode.Unhealthy, "%s: %s", preflight.CheckFirewall, describeClosed(p.closed[in])).
				WithHint("%s", p.firewallHint(in, shown))))
		}
	}
	return errors.Join(faults...)
}

// describeClosed names the sources together for which the same ports are closed.
func describeClosed(bySource map[string][]string) string {
	sources := map[string][]string{}
	for name, ports := range bySource {
		key := strings.Join(slices.Sorted(slices.Values(ports)), ", ")
		sources[key] = append(sources[key], name)
	}
	var parts []string
	for _, ports := range slices.Sorted(maps.Keys(sources)) {
		parts = append(parts, summarize(sources[ports])+" cannot reach its "+ports)
	}
	return strings.Join(parts, "; ")
}

// firewallHint has all rules for the machine, because its firewall would also block what has not been tried.
func (p *portTrial) firewallHint(in *inspection, shown map[string]string) string {
	const insist = "--ignore-preflight " + preflight.CheckFirewall
	firewall := ""
	if in.prober != nil {
		firewall = in.prober.Firewall
	}
	rules := strings.TrimRight(preflight.RulesFor(p.cluster, in.of.Master, firewall), "\n")
	switch {
	case rules == "":
		return "open them in the security group or the firewall between the machines (docs/reference/files-and-ports.md lists all ports); or " + insist
	case shown[rules] != "":
		return "the same rules as on " + shown[rules]
	}
	shown[rules] = in.of.Name
	return "open them in " + firewall + " there, as follows, and in any security group; or " + insist + strings.ReplaceAll(rules, "\n", "\n      ")
}
