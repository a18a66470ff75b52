package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
)

const (
	// wellWithin is how long the cluster may take to be healthy again, and bootsWithin if a machine
	// must boot first.
	wellWithin  = 3 * time.Minute
	bootsWithin = 15 * time.Minute
	// margin is how much longer than asked a failure lasts if this command cannot end it: then the
	// master repairs itself.
	margin = 10 * time.Second
	// judgeWithin is how long the clients may take to read everything once more.
	judgeWithin = 30 * time.Second
	// atRandom is the name that stands for one failure after another.
	atRandom = "random"
)

// drillCommand is for masters or, below `hactl dev`, for a dev cluster.
func drillCommand(e *env, where cli.Flag, open func(*cli.Context) (statusOptions, error)) *cli.Command {
	return &cli.Command{
		Name:  "drill",
		Usage: "cause a failure on purpose, and measure what clients notice",
		Subcommands: []*cli.Command{
			{
				Name: "list", Usage: "list the failures that can be caused",
				Action: func(c *cli.Context) error {
					if err := noArguments(c); err != nil {
						return err
					}
					rows := plain.Rows{{"NAME", "WHAT HAPPENS"}}
					for _, f := range drill.Faults() {
						rows.Add(f.Name, f.What)
					}
					return plain.Table(e.stdout, rows)
				},
			},
			{
				Name: "run", Usage: "cause one, repair it, and report", ArgsUsage: "NAME|random",
				Description: "Clients read, write, watch and create pods in their own namespace; then the failure hits one master. It is repaired after\n" +
					"--for, even if this command is killed. Exit code 3: refused, since the cluster is not healthy or has no redundancy\n" +
					"left; 1: a client waited longer than --max-gap, or the cluster was not healthy again within 3 minutes.\n" +
					"random causes one failure after another, each on a healthy cluster.",
				Flags: []cli.Flag{
					where,
					&cli.StringFlag{Name: "on", EnvVars: []string{"HACTL_ON"}, Usage: "the `MASTER` on which to cause it; default: the last suitable one"},
					&cli.StringFlag{Name: "singleton", EnvVars: []string{"HACTL_SINGLETON"}, Usage: "the singleton whose program or podmaster alone is to fail, by its `NAME` in cluster.yaml; default: " + config.KubeScheduler},
					&cli.DurationFlag{Name: "for", Value: 15 * time.Second, EnvVars: []string{"HACTL_FOR"}, Usage: "how long the failure lasts; with random: how long to go on, by default 1h"},
					&cli.StringFlag{Name: "at", EnvVars: []string{"HACTL_AT"}, Usage: "ask now, and begin at this `TIME`: 02:30 (the next one, local time), 2027-01-31T02:30:00Z, or 10m from now"},
					&cli.Uint64Flag{Name: "seed", EnvVars: []string{"HACTL_SEED"}, Usage: "with random: the number that an earlier run printed, to repeat its failures in the same order"},
					&cli.DurationFlag{Name: "max-gap", EnvVars: []string{"HACTL_MAX_GAP"}, Usage: "the longest time that a client may wait; 0: no limit"},
					&cli.StringFlag{Name: "report", TakesFile: true, EnvVars: []string{"HACTL_REPORT"}, Usage: "`FILE` for the report, one HTML page; default: hactl-drill-NAME-TIME.html here"},
					jsonFlag("table"),
					&cli.BoolFlag{Name: "yes", EnvVars: []string{"HACTL_YES"}, Usage: "do not ask"},
				},
				Action: func(c *cli.Context) error { return runDrill(c, e, open) },
			},
			{
				Name: "report", Usage: "show the results of the last drills that were run from here",
				Flags:  []cli.Flag{where, jsonFlag("table")},
				Action: func(c *cli.Context) error { return drillReport(c, e, open) },
			},
		},
	}
}

func runDrill(c *cli.Context, e *env, open func(*cli.Context) (statusOptions, error)) error {
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	name, all := c.Args().First(), drill.Faults()
	at := slices.IndexFunc(all, func(f drill.Fault) bool { return f.Name == name })
	if at < 0 && name != atRandom || c.NArg() != 1 {
		return unknownFault(c, all)
	}
	lasts, err := drillTime(c, name == atRandom)
	if err != nil {
		return err
	}
	begins, err := drill.Moment(c.String("at"), time.Now())
	if err != nil {
		return exitcode.Errorf(exitcode.Usage, "--at: %w", err)
	}
	if s := c.String("singleton"); s != "" {
		ok := false
		if at >= 0 {
			all[at], ok = all[at].Of(s)
		}
		if !ok {
			return exitcode.Errorf(exitcode.Usage, "--singleton is for kill-program, freeze-program, kill-podmaster and freeze-podmaster")
		}
	}
	o, err := open(c)
	if err != nil {
		return err
	}
	if !signal.Ignored(syscall.SIGHUP) { // as nohup does: then the drill goes on when its terminal is closed
		ctx, stop := signal.NotifyContext(c.Context, syscall.SIGHUP)
		defer stop()
		c.Context = ctx
	}
	col, err := o.collector()
	if err != nil {
		return err
	}
	d := drillRun{env: e, options: o, report: col.Report, reason: c.String("reason"), maxGap: c.Duration("max-gap"), begins: begins}
	if !o.dev {
		for name := range collect.Locals(o.cluster, o.layout) { // one, or none
			d.here = name
		}
	}
	if name == atRandom {
		return d.random(c, lasts, asJSON)
	}
	return d.single(c, all[at], lasts, asJSON)
}

// unknownFault is the error for arguments that are not the name of one failure.
func unknownFault(c *cli.Context, all []drill.Fault) error {
	names := []string{atRandom}
	for _, f := range all {
		names = append(names, f.Name)
	}
	typed := strings.Join(c.Args().Slice(), " ")
	if meant := nearest(names, typed); meant != "" {
		return exitcode.Errorf(exitcode.Usage, "no failure %q, but there is %q", typed, meant).WithHint("%s %s", c.Command.HelpName, meant)
	}
	return exitcode.Errorf(exitcode.Usage, "want the name of one failure, got %q", typed).WithHint("%slist", strings.TrimSuffix(c.Command.HelpName, "run"))
}

// drillTime returns --for, after checking the flags that depend on whether the failures are random.
func drillTime(c *cli.Context, random bool) (time.Duration, error) {
	lasts, least, most := c.Duration("for"), time.Second, 5*time.Minute
	if random {
		if least, most = time.Minute, 24*time.Hour; !c.IsSet("for") {
			lasts = time.Hour
		}
		if c.IsSet("on") {
			return 0, exitcode.Errorf(exitcode.Usage, "--on cannot be used with random, which chooses the masters itself")
		}
	} else if c.IsSet("seed") {
		return 0, exitcode.Errorf(exitcode.Usage, "--seed is for random").WithHint("%s random --seed %d", c.Command.HelpName, c.Uint64("seed"))
	}
	if lasts < least || lasts > most {
		return 0, exitcode.Errorf(exitcode.Usage, "--for %v: want %v to %v", lasts, least, most)
	}
	return lasts, nil
}

// drillRun causes failures on one cluster, and reports what clients noticed.
type drillRun struct {
	env     *env
	options statusOptions
	report  func(context.Context) *status.Report
	here    string // the master on which this command runs; empty: on none
	reason  string
	maxGap  time.Duration
	begins  time.Time // zero: at once
}

// single causes one failure, if the user agrees, and prints its report.
func (d drillRun) single(c *cli.Context, fault drill.Fault, lasts time.Duration, asJSON bool) error {
	before := d.report(c.Context)
	on, err := drill.Judge(before, fault, c.String("on"), d.here)
	if err != nil {
		return d.hint(exitcode.Errorf(exitcode.Refused, "no drill: %w", err))
	}
	if !d.begins.IsZero() && c.String("on") == "" {
		on = "a suitable master" // leaders and holders may change until then
	}
	yes, err := d.agreed(c, "%s, on %s of cluster %s, for %v.", fault.What, on, before.Cluster, lasts)
	if err != nil || !yes {
		return err
	}
	if !d.begins.IsZero() {
		if err := d.wait(c.Context); err != nil {
			return err
		}
		before = d.report(c.Context)
		if on, err = drill.Judge(before, fault, c.String("on"), d.here); err != nil {
			return d.hint(exitcode.Errorf(exitcode.Refused, "no drill: %w", err))
		}
	}
	r, failed := d.run(c.Context, fault, on, lasts, before)
	if r == nil {
		return failed
	}
	if err := d.tell([]*drill.Report{r}, r.Drill, c.String("report")); err != nil {
		return errors.Join(failed, err)
	}
	if asJSON {
		err = writeJSON(d.env.stdout, r)
	} else {
		err = r.Write(d.env.stdout)
	}
	switch {
	case err != nil || failed != nil || r.Passed:
		return errors.Join(failed, err)
	case r.Well.IsZero():
		return d.hint(exitcode.Errorf(exitcode.Failed, "%s", r.Verdict()))
	default:
		return exitcode.Errorf(exitcode.Failed, "%s", r.Verdict())
	}
}

// agreed asks the user, unless --yes was given.
func (d drillRun) agreed(c *cli.Context, plan string, args ...any) (bool, error) {
	if c.Bool("yes") {
		return true, nil
	}
	plan = fmt.Sprintf(plan, args...)
	if !d.begins.IsZero() {
		plan += " It begins at " + d.begins.Format(momentLayout) + "."
	}
	return confirm(d.env, plan+" Clients may notice. Continue?")
}

const (
	momentLayout = "2006-01-02 15:04:05 MST"
	// tooLate is how long after --at a drill may still begin.
	tooLate = time.Minute
)

// wait returns when it is time to begin. It looks at the wall clock again and again, because that may be
// set, and a timer stands still while the machine sleeps.
func (d drillRun) wait(ctx context.Context) error {
	if d.begins.IsZero() {
		return nil
	}
	fmt.Fprintf(d.env.stderr, "waiting until %s; Ctrl-C cancels the drill\n", d.begins.Format(momentLayout))
	for time.Now().Before(d.begins) {
		if !sleep.For(ctx, min(time.Second, time.Until(d.begins))) {
			return context.Cause(ctx)
		}
	}
	if late := time.Since(d.begins); late > tooLate {
		return exitcode.Errorf(exitcode.Refused, "no drill: its time has been over for %v", late.Round(time.Second))
	}
	return nil
}

// hint adds the command that shows what is wrong.
func (d drillRun) hint(err *exitcode.Error) error {
	return devHints(d.options.layout, d.env, err.WithHint("hactl status"))
}

// run causes one failure while clients work, and repairs it whatever happens. If there was a failure, it returns
// a report, even with an error.
func (d drillRun) run(ctx context.Context, f drill.Fault, on string, lasts time.Duration, before *status.Report) (*drill.Report, error) {
	k, err := pki.ReadKubeconfig(d.options.layout.Kubeconfig("admin"))
	if err != nil {
		return nil, pki.WithHint(err)
	}
	conf, err := k.TLS()
	if err != nil {
		return nil, err
	}
	switch cluster := d.options.cluster; {
	case f.BreaksBalancer() && (d.options.dev || cluster.FrontDoor.Host == ""):
		m, _ := cluster.MasterByName(on)
		k.Server = "https://" + cluster.BalancerAddress(m)
	case d.options.frontDoor != "":
		k.Server = "https://" + d.options.frontDoor
	case cluster.FrontDoor.Host != "":
		k.Server = "https://" + cluster.FrontDoorAddress(config.Master{})
	}
	orders, within := f.Orders(before, on), wellWithin
	if f.Action == drill.CutPower {
		within = bootsWithin
	}
	clients := &drill.Clients{Server: k.Server, TLS: conf}
	switch err := clients.Begin(ctx, lasts+2*within+time.Minute); {
	case errors.Is(err, drill.ErrUnderWay):
		return nil, exitcode.Errorf(exitcode.Refused, "no drill: %w", err)
	case err != nil:
		return nil, fmt.Errorf("start the clients: %w", err)
	}
	fmt.Fprintf(d.env.stderr, "clients use %s\n", k.Server)
	r := &drill.Report{
		Cluster: before.Cluster, Drill: f.Name, What: f.What, Master: on, By: person(d.env.getenv), Reason: d.reason, MaxGap: d.maxGap.Seconds(),
	}
	caused := false
	err = drill.Run{
		Work: clients.Run, Lasts: lasts, Within: within,
		Check: func(ctx context.Context) error {
			if _, err := drill.Judge(d.report(ctx), f, on, d.here); err != nil && ctx.Err() == nil {
				return d.hint(exitcode.Errorf(exitcode.Refused, "no drill: %w", err))
			}
			return nil
		},
		Harm: func(ctx context.Context) error {
			err := d.order(ctx, orders, r, lasts)
			if caused = err == nil; caused {
				fmt.Fprintf(d.env.stderr, "%s: %s. This will be repaired in %v\n", on, f.What, lasts)
			}
			return err
		},
		Heal: func(ctx context.Context) error {
			err := d.heal(ctx, orders, within)
			if err == nil && caused {
				fmt.Fprintf(d.env.stderr, "%s: repaired; the cluster may need a moment to be healthy again\n", on)
			}
			return err
		},
		Well: func(ctx context.Context) bool { return d.report(ctx).Verdict == status.Healthy },
	}.Do(ctx, r)
	if !r.Harmed.IsZero() {
		d.conclude(ctx, r, clients, err)
	}
	if cerr := clients.End(ctx); cerr != nil {
		fmt.Fprintf(d.env.stderr, "the clients' namespace was not deleted: %v\n", cerr)
	}
	if r.Harmed.IsZero() {
		return nil, err
	}
	return r, err
}

// conclude completes and keeps the report of a drill that has ended with this error, even if ctx has ended: then
// it matters most whether something is lost.
func (d drillRun) conclude(ctx context.Context, r *drill.Report, clients *drill.Clients, failed error) {
	if failed != nil {
		r.Error = strings.ReplaceAll(failed.Error(), "\n", "; ")
	}
	if ctx.Err() != nil {
		fmt.Fprintln(d.env.stderr, "interrupted; checking that no write is lost")
	}
	ctx = context.WithoutCancel(ctx)
	judging, cancel := context.WithTimeout(ctx, judgeWithin)
	defer cancel()
	r.Writes = clients.Judge(judging)
	told, err := newEventGatherer(d.options, r.Harmed.Add(-time.Second), "").gather(ctx)
	if err != nil {
		fmt.Fprintf(d.env.stderr, "the report lacks the masters' events: %v\n", err)
	}
	r.Events = told.Events
	r.Measure()
	r.Judge()
	if err := drill.Keep(drillLedger(d.options), *r); err != nil {
		fmt.Fprintf(d.env.stderr, "hactl drill report will not show this one: %v\n", err)
	}
}

func (d drillRun) order(ctx context.Context, orders map[string]drill.Order, r *drill.Report, lasts time.Duration) error {
	for name, o := range orders {
		o.Seconds, o.By, o.Reason = (lasts + margin).Seconds(), r.By, r.Reason
		if err := d.ask(ctx, name, http.MethodPost, o); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// heal retries until it succeeds: an agent that was killed is back soon.
func (d drillRun) heal(ctx context.Context, orders map[string]drill.Order, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var errs []error
	for name := range orders {
		err := d.ask(ctx, name, http.MethodDelete, nil)
		for err != nil && sleep.For(ctx, time.Second) {
			err = d.ask(ctx, name, http.MethodDelete, nil)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s could not be repaired from here, and will repair itself: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

func (d drillRun) ask(ctx context.Context, name, method string, in any) error {
	ctx, cancel := context.WithTimeout(ctx, 90*time.Second) // a unit may take a long time to stop
	defer cancel()
	m, _ := d.options.cluster.MasterByName(name)
	conf, err := api.ClientTLS(d.options.layout, name)
	if err != nil {
		return err
	}
	client, err := api.NewClient(api.ClientConfig{Address: d.options.cluster.AgentAddress(m), TLS: conf})
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Ask(ctx, method, drill.Path, in)
}

// tell writes the report, one HTML page about all these drills. name is for the default file name.
func (d drillRun) tell(all []*drill.Report, name, file string) error {
	if file == "" {
		file = fmt.Sprintf("hactl-drill-%s-%s.html", name, all[0].Harmed.UTC().Format("20060102T150405Z"))
	}
	page, err := os.OpenFile(filepath.Clean(file), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	if err := errors.Join(drill.HTML(page, all...), page.Close()); err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	fmt.Fprintf(d.env.stderr, "report: %s\n", file)
	return nil
}

func drillLedger(o statusOptions) string { return filepath.Join(o.layout.State(), "drills.json") }

func drillReport(c *cli.Context, e *env, open func(*cli.Context) (statusOptions, error)) error {
	if err := noArguments(c); err != nil {
		return err
	}
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	o, err := open(c)
	if err != nil {
		return err
	}
	all, err := drill.Kept(drillLedger(o))
	if err != nil {
		return err
	}
	if asJSON {
		return writeJSON(e.stdout, all)
	}
	return drillTable(e, all)
}

func drillTable(e *env, all []*drill.Report) error {
	rows := plain.Rows{{"TIME", "DRILL", "MASTER", "BY", "LONGEST GAP", "RESULT"}}
	for _, r := range all {
		worst := r.Worst()
		rows.Add(r.Harmed.UTC().Format(time.RFC3339), r.Drill, r.Master, r.By, fmt.Sprintf("%.2f s, %s", worst.Gap, worst.Client), r.Verdict())
	}
	return plain.Table(e.stdout, rows)
}
