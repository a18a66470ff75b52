package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// This file is how a node learns the cluster's joining.Settings, and follows their changes.

// prepares reports whether the cluster has settings, as far as that is known before its masters are asked.
func (r *run) prepares() bool {
	byTicket := r.cfg.Ticket != nil && r.cfg.Ticket.Prepares
	return r.settings != nil || r.record.Settings != nil || byTicket
}

// learn takes the settings from what the masters have published, and finds this machine in them. A node
// keeps those that it has if they publish none, as a master of an older release does.
func (r *run) learn() error {
	if r.cfg.master == nil { // a master has cluster.yaml itself
		published, err := joining.ReadSettings(r.data)
		if err != nil {
			return err
		}
		r.settings = published
		report, err := r.checkForAddons()
		if err == nil {
			err = r.printFindings(report)
		}
		if err != nil {
			return err
		}
	}
	r.settings = cmp.Or(r.settings, r.record.Settings)
	if r.settings == nil {
		r.addresses = r.record.NodeIP
		return r.runtimeErr
	}
	own, err := ownAddresses()
	if err != nil {
		return err
	}
	if r.unnamed && r.cfg.master == nil {
		for _, m := range r.settings.Machines {
			if at := parseAddresses(m.Addresses); len(at) > 0 && slices.ContainsFunc(own, func(a ownAddress) bool { return a.Addr() == at[0] }) {
				if r.record.Node, err = nameOf(m.Name, ""); err != nil {
					return err
				}
			}
		}
		r.result.Node = r.record.Node
	}
	r.named, _ = r.settings.Machine(r.record.Node)
	if m := r.cfg.master; m != nil {
		r.named = joining.Machine{Addresses: m.self.NodeIP()}
		if m.cluster.MastersAreNodes() {
			r.named = joining.MasterMachine(m.self, m.cluster.MastersAsNodes)
		}
	}
	return r.chooseAddresses(own)
}

func parseAddresses(text string) (all []netip.Addr) {
	for part := range strings.SplitSeq(text, ",") {
		if a, err := netip.ParseAddr(strings.TrimSpace(part)); err == nil {
			all = append(all, a.Unmap())
		}
	}
	return all
}

// chooseAddresses takes the node's addresses from --node-ip, else from cluster.yaml, else from the route to
// the masters.
func (r *run) chooseAddresses(own []ownAddress) error {
	given := parseAddresses(cmp.Or(r.record.NodeIP, r.named.Addresses))
	if len(given) == 0 {
		var masters []string
		for _, m := range r.cluster.Masters {
			masters = append(masters, m.Address)
		}
		a, err := sourceTowards(masters)
		if err != nil {
			return exitcode.Errorf(exitcode.Unreachable, "%w", err)
		}
		given = append(given, a)
	}
	own = withoutVirtual(own, r.cluster.FrontDoor.VIPs())
	chosen, iface, err := chooseNodeIPs(own, given, r.settings.Ranges)
	if err != nil {
		return exitcode.Errorf(exitcode.Refused, "the address of node %s: %w", r.record.Node, err).
			WithHint("correct its address or secondAddress in cluster.yaml, or: hactl join --worker --node-ip IP[,IP]")
	}
	var texts []string
	for _, a := range chosen {
		texts = append(texts, a.String())
	}
	r.addresses, r.iface = strings.Join(texts, ","), iface
	return nil
}

// rejoiner is the unit that applies changed settings. The follower cannot, because it is confined.
const rejoiner = "hactl-rejoin.service"

func (r *run) renderRejoiner() ([]byte, error) {
	return systemd.RenderCommand(units.Unit{
		Name: rejoiner, Description: "hactl: apply the nodes' settings of cluster " + r.cluster.Name,
		Exec: []string{r.cfg.Hactl, "join", "--worker", "--no-wait", "--ignore-preflight", "all", "--timeout", "90s"},
	})
}

// awaitRejoiner lets it finish, since it has the lock: hactl apply joins a worker again just after it has changed the
// settings. The rejoiner itself has NoWait.
func (cfg *Config) awaitRejoiner(ctx context.Context) {
	if cfg.NoWait || cfg.DryRun {
		return
	}
	steps.Wait{Every: pause}.For(ctx, func(ctx context.Context) bool {
		s, err := cfg.Host.State(ctx, rejoiner)
		return err != nil || s.Active != units.Activating
	})
}

// followSettings joins again if the published settings differ from those that the worker has applied. It
// never starts a kubelet that somebody has stopped.
func followSettings(ctx context.Context, r Record, data map[string]string, host units.Host) error {
	s, err := joining.ReadSettings(data)
	if err != nil || s == nil || r.Master || r.Left {
		return err
	}
	if !r.Pending && reflect.DeepEqual(s.For(r.Node), r.Settings) && !lacksTunnel(data, host) && !hasOldPort(data, host) {
		return nil
	}
	if r.Settings == nil {
		return exitcode.Errorf(exitcode.Refused, "the cluster now has settings for its nodes, but this one was prepared by hand").
			WithHint("hactl join --worker --dry-run shows what they change; then hactl join --worker")
	}
	if kubelet, err := host.State(ctx, kubeletUnit); err != nil || kubelet.Active != units.Active {
		return err
	}
	if err := host.Start(ctx, rejoiner); err != nil && !errors.Is(err, units.ErrNoUnit) {
		return exitcode.Errorf(exitcode.Failed, "apply the cluster's changed settings: %w", err).WithHint("journalctl -u %s", rejoiner)
	}
	return nil
}

// describe returns where the node is, for a note.
func (r *run) describe() string {
	if r.addresses == "" {
		return r.record.Node
	}
	return fmt.Sprintf("%s at %s", r.record.Node, r.addresses)
}
