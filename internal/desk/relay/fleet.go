package relay

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/contexts"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/status"
)

// Unknown is the verdict of a cluster that gave no report.
const Unknown status.Verdict = "unknown"

// Summary is one cluster in `status --all -o json`: a contract, see docs/reference/json.md.
type Summary struct {
	Context   string          `json:"context"`
	Verdict   status.Verdict  `json:"verdict"`
	Via       string          `json:"via,omitempty"` // the master that reported
	Masters   int             `json:"masters"`
	Reachable int             `json:"reachable"`         // masters whose agents respond
	Reasons   []status.Reason `json:"reasons,omitempty"` // as in the report, the worst first
	Error     string          `json:"error,omitempty"`   // why the verdict is Unknown
}

// Fleet asks many clusters for their status.
type Fleet struct {
	Session  *remote.Session // must never ask the user
	Getenv   func(string) string
	Parallel int // clusters at a time
	// Login is how long it may take to log in to one of a cluster's masters. Behind a jump host, where logins
	// wait for their turn, only the Session's limit applies.
	Login time.Duration
}

const (
	reportTime  = 30 * time.Second // once it has started, hactl status takes 3 at most, or 18 on an overloaded master
	reportBytes = 4 << 20
)

// Status returns one Summary for each context, in their order.
func (f Fleet) Status(ctx context.Context, all []contexts.Context) ([]Summary, error) {
	sums := make([]Summary, len(all))
	var g errgroup.Group
	g.SetLimit(f.Parallel)
	for i := 0; i < len(all) && ctx.Err() == nil; i++ {
		g.Go(func() error {
			sums[i] = Summary{Context: all[i].Name, Verdict: Unknown}
			if err := f.ask(ctx, all[i], &sums[i]); err != nil {
				sums[i].Error = strings.Replace(strings.ReplaceAll(strings.TrimSpace(err.Error()), "\n", "; "), ":; ", ": ", 1)
			}
			return nil
		})
	}
	_ = g.Wait() // nobody fails
	return sums, context.Cause(ctx)
}

// ask completes sum with the report of the first master that gives one.
func (f Fleet) ask(ctx context.Context, c contexts.Context, sum *Summary) error {
	target, err := NewTarget(f.Getenv, c)
	if err != nil {
		return err
	}
	masters := mastersOf(target.Cluster, "")
	sum.Masters = len(masters)
	host := func(m config.Machine) *remote.Host {
		m.Name = c.Name + "/" + m.Name // a connection of its own, even if two contexts name one machine
		return f.Session.Host(m)
	}
	defer func(all []config.Machine) {
		for _, m := range all {
			host(m).Disconnect()
		}
	}(slices.Clone(masters))
	var failures []error
	for {
		i, err := f.login(ctx, masters, host)
		if err != nil {
			return errors.Join(append(failures, err)...)
		}
		if err = target.summarize(ctx, host(masters[i]), masters[i].Name, sum); err == nil {
			sum.Via = masters[i].Name
			return nil
		}
		failures = append(failures, fmt.Errorf("%s: %w", masters[i].Name, err))
		masters = slices.Delete(masters, i, i+1)
		if len(masters) == 0 {
			return errors.Join(failures...)
		}
	}
}

func (f Fleet) login(ctx context.Context, masters []config.Machine, host func(config.Machine) *remote.Host) (int, error) {
	soon, cancel := context.WithTimeoutCause(ctx, f.Login, fmt.Errorf("no login within %v", f.Login))
	defer cancel()
	if !slices.ContainsFunc(masters, func(m config.Machine) bool { return m.SSH.Jump != "" }) {
		ctx = soon
	}
	return first(ctx, masters, func(ctx context.Context, m config.Machine) error { return host(m).Login(ctx) })
}

func (t Target) summarize(ctx context.Context, h *remote.Host, name string, sum *Summary) error {
	ctx, cancel := context.WithTimeoutCause(ctx, reportTime, fmt.Errorf("no report within %v", reportTime))
	defer cancel()
	if err := t.Verify(ctx, h, name); err != nil {
		return err
	}
	var out limited
	args := hactl([]string{exitcode.FormatEnv + "=json"}, "status", "--output=json")
	err := h.Run(ctx, remote.Command{Args: args, Stdin: strings.NewReader(""), Stdout: &out})
	var r struct { // little of status.Report, so that it reads those of other releases
		Kind    string
		Verdict status.Verdict
		Reasons []status.Reason
		Masters []struct{ Agent struct{ Reachable bool } }
	}
	if json.Unmarshal(out, &r) != nil || r.Kind != status.Kind || r.Verdict == "" {
		if exit, ok := errors.AsType[*remote.ExitError](err); ok {
			return exitcode.Parse(exit.Code, []byte(exit.Stderr))
		}
		return cmp.Or(err, errors.New("hactl status printed no report of a cluster"))
	}
	sum.Verdict, sum.Reasons, sum.Masters = r.Verdict, r.Reasons, len(r.Masters)
	for _, m := range r.Masters {
		if m.Agent.Reachable {
			sum.Reachable++
		}
	}
	return nil
}

// limited keeps the first reportBytes that are written to it.
type limited []byte

func (l *limited) Write(p []byte) (int, error) {
	*l = append(*l, p[:min(len(p), reportBytes-len(*l))]...)
	return len(p), nil
}
