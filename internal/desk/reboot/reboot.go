package reboot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/identity"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/desk/roster"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Host runs commands as root, like remote.Host.
type Host interface {
	remote.Runner
	Disconnect()
}

// Options describe a run.
type Options struct {
	Cluster  *config.Cluster
	KnownCA  []byte // the CA that the context remembers; empty: the first master's counts
	Host     func(config.Machine) Host
	Machines []string // empty: all of Cluster
	Command  string   // for sh, before each reboot; may be empty
	Batch    int      // how many workers go down together; 0: one
	Again    bool     // forget who has had a turn

	Force, DeleteUnmanaged bool // for hactl maintenance begin
	Reason                 string
	Timeout                time.Duration // for each of begin, the reboot, and end; 0: 10 minutes

	DryRun   bool
	Confirm  steps.Confirm // asked before the first change; nil: yes
	Progress io.Writer
}

// Result is what hactl reboot prints as JSON.
type Result struct {
	Cluster  string    `json:"cluster"`
	DryRun   bool      `json:"dryRun"`
	Changed  bool      `json:"changed"`
	LeftOut  []string  `json:"leftOut"`  // with all machines: the nodes that Options.Cluster does not name
	Machines []Outcome `json:"machines"` // in the order of their turns
}

// Outcome is what has become of one machine.
type Outcome struct {
	Name    string  `json:"name"`
	Result  string  `json:"result"` // pending, rebooted, skipped (an earlier run has rebooted it) or failed
	Seconds float64 `json:"seconds"`
	Error   string  `json:"error,omitempty"`
}

const (
	pending  = "pending"
	rebooted = "rebooted"
	skipped  = "skipped"
	failed   = "failed"
)

const (
	pause       = time.Second // between two attempts
	maxParallel = 32          // machines that are inspected simultaneously
)

// run is one call of Run.
type run struct {
	Options
	began time.Time

	mu          sync.Mutex      // for Progress and firstMaster
	firstMaster identity.Record // the first that was recognized
	known       sync.Map        // the masters that have been recognized, by name
}

// Run reboots the machines, and stops at the first that does not come back healthy. A worker that is down from
// the start holds up nobody, but is an error. The Result is nil if no plan could be made.
func Run(ctx context.Context, o Options) (*Result, error) {
	o.Timeout = cmp.Or(o.Timeout, 10*time.Minute)
	r := &run{Options: o, began: time.Now()}
	machines, leftOut, err := r.survey(ctx)
	if err != nil {
		return nil, err
	}
	result := &Result{Cluster: o.Cluster.Name, DryRun: o.DryRun, LeftOut: leftOut}
	batches := turns(machines, o.Batch)
	result.Changed, err = r.all(ctx, machines, batches)
	for _, m := range machines {
		result.Machines = append(result.Machines, m.outcome)
	}
	return result, err
}

func (r *run) all(ctx context.Context, machines []*machine, batches [][]*machine) (changed bool, err error) {
	var order []string
	for _, batch := range batches {
		order = append(order, strings.Join(names(batch), "+"))
	}
	if len(order) > 0 {
		r.say(r.Cluster.Name, "in this order: "+strings.Join(order, ", "))
	}
	if r.DryRun {
		return len(order) > 0, nil
	}
	if len(order) > 0 {
		if yes, err := r.Confirm.Ask("Reboot these machines of cluster %s?", r.Cluster.Name); !yes {
			return false, err
		}
	}
	if r.Again { // now, so that this run can be continued
		if err := forget(ctx, machines); err != nil {
			return false, err
		}
	}
	for _, batch := range batches {
		var g errgroup.Group // a machine's failure lets the others finish
		for _, m := range batch {
			g.Go(func() error { return r.turn(ctx, m) })
		}
		if err := g.Wait(); err != nil {
			return true, err
		}
	}
	for _, m := range machines {
		if m.outcome.Result == failed {
			return len(order) > 0, exitcode.Errorf(exitcode.Unreachable, "%s was not rebooted: %s", m.Name, m.outcome.Error).
				WithHint("when it is back, the same command: for 24 hours, it skips the machines that have had their turn")
		}
	}
	return len(order) > 0, forget(ctx, machines)
}

// turn takes m through its maintenance, and notes the outcome.
func (r *run) turn(ctx context.Context, m *machine) error {
	began := time.Now()
	err := r.await(ctx, m, "") // it may be on its way up; or somebody else has rebooted it since the survey
	if err == nil {
		err = roster.Attend(ctx, m.Name, r.askQuietly, func() error {
			if err := r.restart(ctx, m); err != nil {
				return err
			}
			return r.maintenance(ctx, m, "end")
		})
	}
	m.outcome.Seconds = time.Since(began).Seconds()
	if err == nil {
		m.outcome.Result = rebooted
		r.say(m.Name, "is back in service")
		return nil
	}
	m.outcome.Result, m.outcome.Error = failed, err.Error()
	hint := "the same command continues; to give up: hactl maintenance end " + plain.Word(m.Name)
	if refusal, ok := errors.AsType[*exitcode.Error](err); ok && refusal.Code == exitcode.Refused {
		hint = refusal.Hint
	}
	return exitcode.Errorf(exitcode.Of(err), "stopped at %s: %w", m.Name, err).WithHint("%s", hint)
}

// restart returns nil when m has been rebooted, by this run or by a run that it continues.
func (r *run) restart(ctx context.Context, m *machine) error {
	if m.rebooted() {
		return nil
	}
	if err := r.maintenance(ctx, m, "begin"); err != nil {
		return err
	}
	if r.Command != "" && m.marked == "" {
		r.say(m.Name, "running "+plain.Word(r.Command))
		out := r.lines(m.Name)
		err := m.execute(ctx, r.Command, out)
		out.flush()
		if err != nil {
			return fmt.Errorf("the command of --run: %w", err)
		}
		// That may have taken hours, in which another master has failed.
		if err := r.maintenance(ctx, m, "begin"); err != nil {
			return err
		}
	}
	r.say(m.Name, "rebooting")
	if err := m.reboot(ctx, r.Command); err != nil {
		return fmt.Errorf("reboot: %w", err)
	}
	return r.await(ctx, m, m.boot)
}

// inspect reads m's state, and refuses another machine. It does so every time, because a host name or an address can move.
func (r *run) inspect(ctx context.Context, m *machine) error {
	if err := m.inspect(ctx, r.Command); err != nil {
		return err
	}
	return r.recognize(m)
}

// await waits until m can be inspected, and has a boot ID other than former. A refused login is a reason
// to wait, too: pam_nologin causes one while a machine stops or starts.
func (r *run) await(ctx context.Context, m *machine, former string) error {
	limited, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	return steps.Wait{
		Every: pause, Passing: func(err error) bool { return !errors.Is(err, errWrongMachine) }, Unanswered: errors.New("it does not respond"),
		Ended: func(_ context.Context, last error) error {
			return cmp.Or[error](context.Cause(ctx), exitcode.Errorf(exitcode.TimedOut, "it has not come back within %v: %w", r.Timeout, last))
		},
	}.Until(limited, func(ctx context.Context) (string, error) {
		if err := r.inspect(ctx, m); err != nil || m.boot != former {
			return "", err
		}
		return "it has the same boot ID as before", nil
	})
}

// forget removes the marks. One that stayed would make the next run skip its machine.
func forget(ctx context.Context, machines []*machine) error {
	return each(machines, func(m *machine) error {
		if m.boot == "" { // it has not responded
			return nil
		}
		if err := m.unmark(ctx); err != nil {
			return exitcode.Errorf(exitcode.Failed, "%s: remove %s: %w", m.Name, markFile, err).
				WithHint("for the next 24 hours, give hactl reboot the flag --again")
		}
		return nil
	})
}

// each calls f for all machines, side by side, and returns the first error.
func each(machines []*machine, f func(*machine) error) error {
	var g errgroup.Group
	g.SetLimit(maxParallel)
	for _, m := range machines {
		g.Go(func() error { return f(m) })
	}
	return g.Wait()
}

func names(machines []*machine) (all []string) {
	for _, m := range machines {
		all = append(all, m.Name)
	}
	return all
}
