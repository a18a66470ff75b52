package session

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/api/observe"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
)

const (
	momentLayout = "2006-01-02 15:04:05 MST"
	// tooLate is how long after Options.Begins a drill may still begin.
	tooLate = time.Minute
)

// Options describes one drill, or a series.
type Options struct {
	Cluster observe.Cluster
	Fault   *drill.Fault  // nil: one random failure after another
	On      string        // the master on which Fault is caused; empty: the last suitable one
	Seed    uint64        // of a series
	Lasts   time.Duration // the failure, or the whole series
	Begins  time.Time     // zero: immediately
	MaxGap  time.Duration // the longest that a client may wait; 0: no limit

	By, Reason string // for the report and the masters' events
	ReportFile string // the HTML page; empty: a new file in the working directory
	StatusHint string // the command that shows what is wrong with the cluster

	DryRun   bool // only check, and return the plan
	Confirm  steps.Confirm
	Progress io.Writer
}

// Result is what a session planned and did.
type Result struct {
	Plan    string
	Reports []*drill.Report // one for each failure that was caused, even with an error
}

type session struct {
	Options
	report func(context.Context) *status.Report
	here   string // the master on which this process runs; empty: on none
}

// Run conducts the drill. The error has the exit code Refused if the cluster cannot take a failure,
// and Failed if a drill did not pass.
func Run(ctx context.Context, o Options) (r Result, err error) {
	col, err := o.Cluster.Collector()
	if err != nil {
		return r, err
	}
	d := session{Options: o, report: col.Report}
	if !o.Cluster.Dev {
		for name := range collect.Locals(o.Cluster.Config, o.Cluster.Layout) { // one, or none
			d.here = name
		}
	}
	before := d.report(ctx)
	if r.Plan, err = d.plan(before); err != nil || o.DryRun {
		return r, err
	}
	if yes, err := o.Confirm.Ask("%s Clients may notice. Continue?", r.Plan); err != nil || !yes {
		return r, err
	}
	if err := d.wait(ctx); err != nil {
		return r, err
	}
	if o.Fault == nil {
		r.Reports, err = d.series(ctx)
		return r, err
	}
	if !o.Begins.IsZero() {
		before = d.report(ctx)
	}
	r.Reports, err = d.single(ctx, before)
	return r, err
}

// plan says what would be done to a cluster in this state, or refuses.
func (d session) plan(now *status.Report) (plan string, err error) {
	if d.Fault == nil {
		_, _, _, err = drill.NewDraw(0).Next(now, d.here)
		plan = fmt.Sprintf("For %v one failure after another, on any master of cluster %s: processes, networks, disks and power.", d.Lasts, now.Cluster)
	} else {
		var on string
		if on, err = drill.ChooseTarget(now, *d.Fault, d.On, d.here); !d.Begins.IsZero() && d.On == "" {
			on = "a suitable master" // leaders and holders may change until then
		}
		plan = fmt.Sprintf("%s, on %s of cluster %s, for %v.", d.Fault.What, on, now.Cluster, d.Lasts)
	}
	if err != nil {
		return "", d.refuse(err)
	}
	mayHitMachine := d.Fault == nil || d.Fault.HitsMachine()
	if f := now.Failover; f != nil && f.Level != config.FailoverTraffic.String() && mayHitMachine {
		plan += " If the master is a node, its pods may be replaced on other nodes."
	}
	if !d.Begins.IsZero() {
		plan += " It begins at " + d.Begins.Format(momentLayout) + "."
	}
	return plan, nil
}

func (d session) refuse(err error) error {
	return exitcode.Errorf(exitcode.Refused, "no drill: %w", err).WithHint("%s", d.StatusHint)
}

// wait returns when it is time to begin. It looks at the wall clock again and again, because that may be
// set, and a timer stands still while the machine sleeps.
func (d session) wait(ctx context.Context) error {
	if d.Begins.IsZero() {
		return nil
	}
	fmt.Fprintf(d.Progress, "waiting until %s; Ctrl-C cancels the drill\n", d.Begins.Format(momentLayout))
	for time.Now().Before(d.Begins) {
		if !sleep.For(ctx, min(time.Second, time.Until(d.Begins))) {
			return context.Cause(ctx)
		}
	}
	if late := time.Since(d.Begins); late > tooLate {
		return exitcode.Errorf(exitcode.Refused, "no drill: its start time passed %v ago", late.Round(time.Second))
	}
	return nil
}

// single causes the one failure.
func (d session) single(ctx context.Context, before *status.Report) ([]*drill.Report, error) {
	on, err := drill.ChooseTarget(before, *d.Fault, d.On, d.here)
	if err != nil {
		return nil, d.refuse(err)
	}
	r, err := d.run(ctx, *d.Fault, on, d.Lasts, before)
	if r == nil {
		return nil, err
	}
	all := []*drill.Report{r}
	switch err := errors.Join(err, d.writePage(all, r.Drill)); {
	case err != nil || r.Passed:
		return all, err
	case r.Well.IsZero():
		return all, exitcode.Errorf(exitcode.Failed, "%s", r.Verdict()).WithHint("%s", d.StatusHint)
	default:
		return all, exitcode.Errorf(exitcode.Failed, "%s", r.Verdict())
	}
}

// writePage writes the report, one HTML page about all these drills. name is for the default file name.
func (d session) writePage(all []*drill.Report, name string) error {
	file := d.ReportFile
	if file == "" {
		file = fmt.Sprintf("hactl-drill-%s-%s.html", name, all[0].Harmed.UTC().Format("20060102T150405Z"))
	}
	if err := drill.KeepUnlessReport(file, d.Progress); err != nil {
		return err
	}
	page, err := os.OpenFile(filepath.Clean(file), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	if err := errors.Join(drill.HTML(page, all...), page.Close()); err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	fmt.Fprintf(d.Progress, "report: %s\n", file)
	return nil
}

// Past returns the results of the last drills that were run from the master with this layout.
func Past(l layout.Layout) ([]*drill.Report, error) { return drill.ReadLedger(ledger(l)) }

func ledger(l layout.Layout) string { return filepath.Join(l.State(), layout.DrillsName) }
