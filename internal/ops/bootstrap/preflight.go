package bootstrap

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/preflight"
)

// preflight determines what this machine is, and checks whether it can be a master.
func (r *run) preflight(ctx context.Context) (string, error) {
	own, err := readLocalState(r.cfg.Layout, r.cluster)
	if err != nil {
		return "", err
	}
	if r.cfg.Rejoin {
		own.Phase = rendezvous.HasSecrets
	}
	r.card.setPhase(own.Phase)
	r.card.setFingerprint(own.CA)
	if own.Phase == rendezvous.Removed {
		_, err := r.agree(ctx) // returns the reason why it may not come back
		return "", err
	}
	if err := r.refuseInMaintenance(ctx); err != nil {
		return "", err
	}
	if err := r.check(ctx, nil); err != nil { // reports every problem with its fix
		return "", err
	}
	programs := r.programs()
	_, programs.KubeBin, _ = r.kubeSource(ctx)
	if err := programs.Find(ctx); err != nil {
		return "", err
	}
	if r.host, err = master.New(r.cluster, r.self.Name, r.cfg.Layout, programs); err != nil {
		return "", err
	}
	if _, whole := r.cfg.Host.(machineHost); whole && os.Getuid() != 0 {
		return "", exitcode.Errorf(exitcode.Failed, "only root can do this").WithHint("sudo hactl bootstrap")
	}
	return "the machine passes the checks", nil
}

// Checks are those of hactl preflight. The machine is examined once, before anything is changed,
// and judged again whenever the other machines seen change: some problems only show in
// comparison.
type Checks struct {
	Ignore []string // names of checks whose errors are ignored

	facts *preflight.Facts           // of this machine
	node  *preflight.Report          // of the checks for a node; nil: the master will be none
	ways  map[string][]preflight.Way // ports that cannot be reached, by the other machine's address
	shown map[string]bool            // findings that were printed
}

// durations matches lengths of time. A finding that differs only in them is not printed again.
var durations = regexp.MustCompile(`\b[0-9][0-9.]*(ns|µs|ms|h|m|s)[0-9hms.]*\b`)

// check judges this machine alone and in comparison with those seen at the rendezvous. It prints
// each finding once, and returns an error if one of them prevents a master.
func (r *run) check(ctx context.Context, seen []rendezvous.Seen) error {
	c := r.cfg.Checks
	if c == nil {
		return nil
	}
	if c.facts == nil {
		f := preflight.Gather(ctx, preflight.Config{
			Cluster: r.cluster, Name: r.self.Name, Layout: r.cfg.Layout, Hactl: r.cfg.Hactl, Podmaster: r.cfg.Podmaster,
			Restoring: r.cfg.Restore != nil,
		})
		f.Refusals = slices.DeleteFunc(f.Refusals, r.cfg.Restore.mends)
		var err error
		if c.node, err = r.checkNode(ctx, c.Ignore); err != nil {
			return err
		}
		c.facts, c.ways, c.shown = &f, map[string][]preflight.Way{}, map[string]bool{}
	}
	if r.standsBy() {
		c.facts.TokenErr = nil // a spare no longer needs the token
	}
	if err := r.checkOthers(ctx, seen); err != nil {
		return err
	}
	report := preflight.NewReport(*c.facts, c.Ignore)
	report.Merge(c.node)
	for _, f := range report.Findings {
		if key := f.Check + durations.ReplaceAllString(f.Problem, ""); !c.shown[key] {
			c.shown[key] = true
			fmt.Fprintf(r.cfg.Progress, "         %s %s: %s\n           try: %s\n", f.Level, f.Check, plain.Text(f.Problem), plain.Text(f.Fix))
		}
	}
	return report.Err()
}

// checkOthers adds to the facts who else is at the rendezvous, and which ports of each master
// cannot be reached from here. The ports are tried once.
func (r *run) checkOthers(ctx context.Context, seen []rendezvous.Seen) (err error) {
	c := r.cfg.Checks
	c.facts.Peers, c.facts.Closed = nil, nil
	if len(seen) == 0 {
		return ctx.Err()
	}
	if c.facts.Machine, err = rendezvous.MachineID(r.cfg.Layout); err != nil {
		return err
	}
	for _, s := range seen {
		if !s.Alive {
			continue
		}
		c.facts.Peers = append(c.facts.Peers, preflight.Peer{Name: s.Name, Address: s.Address, Machine: s.Machine, Skew: s.Skew})
		m, known := r.cluster.MasterByName(s.Name)
		if !known || m.Address != s.Address || s.Machine == c.facts.Machine {
			continue
		}
		ways, tried := c.ways[m.Address]
		if !tried {
			ways = preflight.ClosedWays(ctx, r.cluster, m)
			c.ways[m.Address] = ways
		}
		c.facts.Closed = append(c.facts.Closed, ways...)
	}
	return ctx.Err()
}
