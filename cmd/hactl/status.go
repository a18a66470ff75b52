package main

import (
	"context"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/hactl/hactl/internal/api/observe"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/dev"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
)

// statusOptions is what runStatus shows, and whom it asks.
type statusOptions struct {
	cluster *config.Cluster
	layout  layout.Layout            // CAs and client certificates
	locals  map[string]layout.Layout // masters on this machine; nil: determined from layout
	// frontDoor is host:port; empty: what the configuration says.
	frontDoor string
	dev       bool   // hactl dev: different hints
	devDir    string // of hactl dev, if not the default one

	output string // see status.Formats
	watch  bool
	every  time.Duration // between two reports of watch; 0: 1s
}

func statusFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name: "output", Aliases: []string{"o"}, Value: status.FormatTable, EnvVars: []string{"HACTL_OUTPUT"},
			Usage: "table, wide, json or yaml",
		},
		&cli.BoolFlag{
			Name: "watch", Aliases: []string{"w"}, EnvVars: []string{"HACTL_WATCH"},
			Usage: "keep running: redraw on a terminal, otherwise print a report for every change",
		},
		&cli.DurationFlag{
			Name: "every", Value: time.Second, EnvVars: []string{"HACTL_EVERY"},
			Usage: "time between two reports of --watch",
		},
	}
}

func statusCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "status",
		Usage: "show the cluster's health, and what to do about each problem",
		Description: "Asks every part of the cluster directly, within 3 seconds, or 18 on an overloaded machine.\n" +
			"It then takes up to as long again to find the workloads that wait for a lost node or a missing volume.\n" +
			"It needs neither the local agent nor a quorum of etcd. On a worker it reports on that node.\n" +
			"Exit code 0: healthy; 4: degraded or down; 5: nothing is reachable.",
		Flags: append(append(statusFlags(), fleetFlags()...), rootFlag(), &cli.StringFlag{
			Name: "front-door", EnvVars: []string{"HACTL_FRONT_DOOR"},
			Usage: "the control-plane endpoint, as `HOST:PORT`; empty: the one in the configuration",
		}),
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return exitcode.Errorf(exitcode.Usage, "status takes no arguments, but got %q", c.Args().First()).WithHint("hactl status --help")
			}
			if c.Bool("all") {
				return statusAll(c, e)
			}
			opts, err := statusOptionsOf(c)
			if err != nil {
				return err
			}
			opts.layout = layoutOf(c)
			if worker.IsOnlyWorker(opts.layout) {
				return workerStatus(c.Context, e, opts)
			}
			at, err := statusOptionsAt(c, e)
			if err != nil {
				return err
			}
			opts.cluster, opts.layout, opts.frontDoor = at.cluster, at.layout, at.frontDoor
			if door := c.String("front-door"); door != "" {
				if _, _, err := net.SplitHostPort(door); err != nil {
					return exitcode.Errorf(exitcode.Usage, "--front-door %q: want host:port", door)
				}
				opts.frontDoor = door
			}
			return runStatus(c.Context, e, opts.withDev(e))
		},
	}
}

// statusOptionsOf reads statusFlags.
func statusOptionsOf(c *cli.Context) (statusOptions, error) {
	o := statusOptions{output: c.String("output"), watch: c.Bool("watch"), every: c.Duration("every")}
	if !slices.Contains(status.Formats(), o.output) {
		return o, exitcode.Errorf(exitcode.Usage, "--output %q: want table, wide, json or yaml", o.output)
	}
	if o.every <= 0 {
		return o, exitcode.Errorf(exitcode.Usage, "--every %v: want more than 0", o.every)
	}
	return o, nil
}

// view returns the cluster that o selects.
func (o statusOptions) view() observe.Cluster {
	v := observe.Cluster{
		Config: o.cluster, Layout: o.layout, Locals: o.locals, Endpoint: o.frontDoor, Dev: o.dev, DevDir: o.devDir,
		Processes: func(ctx context.Context, l layout.Layout) ([]status.Process, error) {
			m, err := localManager(l, o.cluster)
			if err != nil {
				return nil, err
			}
			defer m.Close()
			return collect.Processes(m)(ctx)
		},
	}
	if o.dev {
		v.Paused = dev.Paused
	}
	return v
}

func (o statusOptions) collector() (*collect.Collector, error) { return o.view().Collector() }

// statusOptionsAt selects whom to ask: this master's cluster, that of --root, or the dev cluster
// that was found.
func statusOptionsAt(c *cli.Context, e *env) (statusOptions, error) {
	o := statusOptions{layout: layoutOf(c)}
	if f, _ := devDirectory(o.layout); e.foundDev && f != nil {
		return devStatusOptions(e, f)
	}
	err := mastersOnly(o.layout, "run it on a master; a dashboard also runs here: hactl dashboard --help")
	if err == nil {
		o.cluster, err = config.Load(o.layout)
	}
	return o, err
}

// runStatus prints the cluster's report, once or repeatedly. The error carries the exit code:
// Unhealthy if the cluster is degraded or down, Unreachable if no part of it answered.
func runStatus(ctx context.Context, e *env, o statusOptions) error {
	col, err := o.collector()
	if err != nil {
		return err
	}
	if o.watch {
		return status.Watch{Format: o.output, Every: o.every, Terminal: isTerminal(e)}.Run(ctx, e.stdout, col.WithWorkloads())
	}
	r := col.WithWorkloads()(ctx)
	if err := ctx.Err(); err != nil {
		return err // an interrupted report is not the cluster's fault
	}
	if err := status.Render(e.stdout, r, o.output); err != nil {
		return err
	}
	return statusError(r)
}

// statusError returns an error with the exit code for a report. Its text is empty if the report
// on stdout says everything.
func statusError(r *status.Report) error {
	switch {
	case !r.Answered:
		hint := "hactl status on a master"
		if len(r.Reasons) > 0 && r.Reasons[0].Hint != "" {
			hint = r.Reasons[0].Hint
		}
		return exitcode.Errorf(exitcode.Unreachable, "no part of cluster %s can be reached from here", r.Cluster).WithHint("%s", hint)
	case r.Verdict != status.Healthy:
		return &exitcode.Error{Code: exitcode.Unhealthy, Err: errQuiet{}}
	default:
		return nil
	}
}

// errQuiet ends a command with an exit code and without a message.
type errQuiet struct{}

func (errQuiet) Error() string { return "" }

func isTerminal(e *env) bool {
	f, ok := e.stdout.(*os.File)
	return ok && term.IsTerminal(int(f.Fd())) || strings.Contains(os.Getenv(terminalEnv), "stdout")
}
