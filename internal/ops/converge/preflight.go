package converge

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/preflight"
)

// Preflight is the step that checks whether this machine can be a master. The machine's phase must be set.
func (m *Master) Preflight(ctx context.Context) (string, error) {
	if err := m.Check(ctx, nil); err != nil { // reports every problem with its fix
		return "", err
	}
	programs := m.programs()
	_, programs.KubeBin, _ = m.kubeSource(ctx)
	if err := programs.Find(ctx); err != nil {
		return "", err
	}
	var err error
	if m.master, err = master.New(m.Cluster, m.Self.Name, m.Layout, programs); err != nil {
		return "", err
	}
	if _, whole := m.Host.(machineHost); whole && os.Getuid() != 0 {
		return "", exitcode.Errorf(exitcode.Failed, "only root can do this").WithHint("sudo hactl bootstrap")
	}
	return "the machine passes the checks", nil
}

// Checks are those of hactl preflight. The machine is examined once, before anything is changed,
// and judged again whenever the other machines seen change: some problems only show in
// comparison.
type Checks struct {
	Ignore []string // names of checks whose errors are ignored

	facts   *preflight.Facts                   // of this machine
	node    *preflight.Report                  // of the checks for a node; nil: the master will not be a node
	blocked map[string][]preflight.BlockedPort // ports that cannot be reached, by the other machine's address
	shown   map[string]bool                    // findings that were printed
}

// durations matches lengths of time. A finding that differs only in a length of time is not printed again.
var durations = regexp.MustCompile(`\b[0-9][0-9.]*(ns|µs|ms|h|m|s)[0-9hms.]*\b`)

// Check judges this machine alone and in comparison with the machines seen at the rendezvous. It prints
// each finding once, and returns an error if a finding keeps this machine from being a master.
func (m *Master) Check(ctx context.Context, seen []rendezvous.Seen) error {
	c := m.Checks
	if c == nil {
		return nil
	}
	if c.facts == nil {
		f := preflight.Gather(ctx, preflight.Config{
			Cluster: m.Cluster, Name: m.Self.Name, Layout: m.Layout, Hactl: m.Hactl, Podmaster: m.Podmaster,
			Restoring: m.Wanted.FromBackup,
		})
		f.Refusals = slices.DeleteFunc(f.Refusals, m.providesMissingFile)
		var err error
		if c.node, err = m.checkNode(ctx, c.Ignore); err != nil {
			return err
		}
		c.facts, c.blocked, c.shown = &f, map[string][]preflight.BlockedPort{}, map[string]bool{}
	}
	if m.StandsBy() {
		c.facts.TokenErr = nil // a spare no longer needs the token
	}
	if err := m.checkOthers(ctx, seen); err != nil {
		return err
	}
	report := preflight.NewReport(*c.facts, c.Ignore)
	report.Merge(c.node)
	for _, f := range report.Findings {
		if key := f.Check + durations.ReplaceAllString(f.Problem, ""); !c.shown[key] {
			c.shown[key] = true
			fmt.Fprintf(m.Progress, "         %s %s: %s\n           try: %s\n", f.Level, f.Check, plain.Text(f.Problem), plain.Text(f.Fix))
		}
	}
	return report.Err()
}

// checkOthers adds to the facts who else is at the rendezvous, and which ports of each master
// cannot be reached from here. The ports are tried once.
func (m *Master) checkOthers(ctx context.Context, seen []rendezvous.Seen) (err error) {
	c := m.Checks
	c.facts.Peers, c.facts.Closed = nil, nil
	if len(seen) == 0 {
		return ctx.Err()
	}
	if c.facts.Machine, err = rendezvous.MachineID(m.Layout); err != nil {
		return err
	}
	for _, s := range seen {
		if !s.Alive {
			continue
		}
		c.facts.Peers = append(c.facts.Peers, preflight.Peer{Name: s.Name, Address: s.Address, Machine: s.Machine, Skew: s.Skew})
		other, known := m.Cluster.MasterByName(s.Name)
		if !known || other.Address != s.Address || s.Machine == c.facts.Machine {
			continue
		}
		blocked, tried := c.blocked[other.Address]
		if !tried {
			blocked = preflight.BlockedPorts(ctx, m.Cluster, other)
			c.blocked[other.Address] = blocked
		}
		c.facts.Closed = append(c.facts.Closed, blocked...)
	}
	return ctx.Err()
}

// providesMissingFile reports whether a component refuses to start for want of a file that the command will write.
func (m *Master) providesMissingFile(refusal kube.Refusal) bool {
	return slices.ContainsFunc(m.Provides, func(path string) bool { return strings.Contains(refusal.Why, path) })
}
