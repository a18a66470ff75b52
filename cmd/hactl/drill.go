package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api/observe"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/drill"
	"github.com/hactl/hactl/internal/drill/session"
	"github.com/hactl/hactl/internal/status/event"
)

// atRandom is the name that stands for one failure after another.
const atRandom = "random"

// drillCommand is for masters or, below `hactl dev`, for a dev cluster.
func drillCommand(e *env, where cli.Flag, open clusterSource) *cli.Command {
	return &cli.Command{
		Name:  "drill",
		Usage: "cause a failure on purpose, and measure what clients notice",
		Subcommands: []*cli.Command{
			{
				Name: "list", Usage: "list the failures that can be caused",
				Before: noArguments,
				Action: func(c *cli.Context) error {
					rows := plain.Rows{{"NAME", "WHAT HAPPENS"}}
					for _, f := range append(drill.Faults(), drill.VIPFaults()...) {
						rows.Add(f.Name, f.What)
					}
					return plain.Table(e.stdout, rows)
				},
			},
			{
				Name: "run", Usage: "cause a failure, repair it, and report what clients noticed", ArgsUsage: "NAME|random",
				Description: "Clients read, write, watch and create pods in their own namespace; then the failure hits one master. It is repaired after\n" +
					"--for, even if this command is killed. Exit code 3: refused, since the cluster is not healthy or has no redundancy\n" +
					"left; 1: a write was lost, a client waited longer than --max-gap, or the cluster did not heal in 3 minutes (cut-power: 15).\n" +
					"random causes one failure after another, each on a healthy cluster.",
				Flags: []cli.Flag{
					where,
					envString("on", "the `MASTER` on which to cause it; default: a suitable one, preferably with the virtual IP"),
					envString("singleton", "the singleton whose process or podmaster alone is to fail, by its `NAME` in cluster.yaml; default: "+config.KubeScheduler),
					envDuration("for", 15*time.Second, "how long the failure lasts; with random: how long to continue, by default 1h"),
					envString("at", "ask now, and begin at this `TIME`: 02:30 (the next one, local time), 2027-01-31T02:30:00Z, or 10m from now"),
					&cli.Uint64Flag{Name: "seed", EnvVars: []string{"HACTL_SEED"},
						Usage: "with random: the number that an earlier run printed, to repeat its failures in the same order"},
					envDuration("max-gap", 0, "the longest time that a client may wait; 0: no limit"),
					envFile("report", "`FILE` for the report, one HTML page; default: hactl-drill-NAME-TIME.html here"),
					jsonFlag("table"), dryRunFlag(),
				},
				Action: func(c *cli.Context) error { return runDrill(c, e, open) },
			},
			{
				Name: "report", Usage: "show the results of the last drills that were run from here",
				Flags:  []cli.Flag{where, jsonFlag("table")},
				Before: noArguments,
				Action: func(c *cli.Context) error { return drillReport(c, e, open) },
			},
		},
	}
}

func runDrill(c *cli.Context, e *env, open clusterSource) error {
	name, all := c.Args().First(), append(drill.Faults(), drill.VIPFaults()...)
	at := slices.IndexFunc(all, func(f drill.Fault) bool { return f.Name == name })
	if unknown := at < 0 && name != atRandom; unknown || c.NArg() != 1 {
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
	o, err := open(c, e)
	if err != nil {
		return err
	}
	if !signal.Ignored(syscall.SIGHUP) { // as nohup does: then the drill goes on when its terminal is closed
		ctx, stop := signal.NotifyContext(c.Context, syscall.SIGHUP)
		defer stop()
		c.Context = ctx
	}
	run := session.Options{
		Cluster: o, On: c.String("on"), Seed: c.Uint64("seed"), Lasts: lasts, Begins: begins, MaxGap: c.Duration("max-gap"),
		By: event.Person(e.getenv), Reason: c.String("reason"), ReportFile: c.String("report"), StatusHint: statusHint(withDev(e, o)),
		DryRun: c.Bool("dry-run"), Confirm: confirmer(c, e, refuseUnattended), Progress: e.stderr,
	}
	if name != atRandom {
		run.Fault = &all[at]
	} else if !c.IsSet("seed") {
		run.Seed = uint64(rand.Uint32())
	}
	r, err := session.Run(c.Context, run)
	return errors.Join(err, printDrills(e, run, r, asJSON(c)))
}

// statusHint is the command that shows the status of o's cluster.
func statusHint(o observe.Cluster) string {
	switch {
	case o.DevDir != "":
		return "hactl dev status --dir " + plain.Word(o.DevDir)
	case o.Dev:
		return "hactl dev status"
	}
	return "hactl status"
}

func printDrills(e *env, run session.Options, r session.Result, asJSON bool) error {
	switch planned := run.DryRun && r.Plan != ""; {
	case planned && asJSON:
		return writeJSON(e.stdout, map[string]any{"dryRun": true, "plan": r.Plan})
	case planned:
		_, err := fmt.Fprintln(e.stdout, "would run this drill:", r.Plan)
		return err
	case len(r.Reports) == 0:
		return nil
	case run.Fault == nil && asJSON:
		return writeJSON(e.stdout, r.Reports)
	case run.Fault == nil:
		return drillTable(e, r.Reports)
	case asJSON:
		return writeJSON(e.stdout, r.Reports[0])
	}
	return r.Reports[0].Write(e.stdout)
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
		least, most = time.Minute, 24*time.Hour
		if !c.IsSet("for") {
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

func drillReport(c *cli.Context, e *env, open clusterSource) error {
	o, err := open(c, e)
	if err != nil {
		return err
	}
	all, err := session.Past(o.Layout)
	if err != nil {
		return err
	}
	if asJSON(c) {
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
