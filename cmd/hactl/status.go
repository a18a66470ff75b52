package main

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api/observe"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/collect"
)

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
		envDuration("every", time.Second, "time between two reports of --watch"),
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
		Flags: append(append(statusFlags(), fleetFlags()...), rootFlag(),
			envString("front-door", "the control-plane endpoint, as `HOST:PORT`; empty: the one in the configuration")),
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return exitcode.Errorf(exitcode.Usage, "status takes no arguments, but got %q", c.Args().First()).WithHint("hactl status --help")
			}
			if c.Bool("all") {
				return statusAll(c, e)
			}
			if err := checkStatusFlags(c); err != nil {
				return err
			}
			if worker.IsOnlyWorker(layoutOf(c)) {
				return workerStatus(c, e)
			}
			cluster, err := masterCluster(c, e)
			if err != nil {
				return err
			}
			if door := c.String("front-door"); door != "" {
				if _, _, err := net.SplitHostPort(door); err != nil {
					return exitcode.Errorf(exitcode.Usage, "--front-door %q: want host:port", door)
				}
				cluster.Endpoint = door
			}
			return runStatus(c, e, withDev(e, cluster))
		},
	}
}

// checkStatusFlags checks the values of statusFlags.
func checkStatusFlags(c *cli.Context) error {
	if output := c.String("output"); !slices.Contains(status.Formats(), output) {
		return exitcode.Errorf(exitcode.Usage, "--output %q: want table, wide, json or yaml", output)
	}
	if every := c.Duration("every"); every <= 0 {
		return exitcode.Errorf(exitcode.Usage, "--every %v: want more than 0", every)
	}
	return nil
}

// clusterSource selects the cluster that a command asks.
type clusterSource func(*cli.Context, *env) (observe.Cluster, error)

// seenFrom returns a cluster, to be asked with the certificates of the master at l.
func seenFrom(l layout.Layout, cluster *config.Cluster) observe.Cluster {
	return observe.Cluster{
		Config: cluster, Layout: l,
		Processes: func(ctx context.Context, l layout.Layout) ([]status.Process, error) {
			m, err := localManager(l, cluster)
			if err != nil {
				return nil, err
			}
			defer m.Close()
			return collect.Processes(m)(ctx)
		},
	}
}

// masterCluster selects whom to ask: this master's cluster, that of --root, or the dev cluster
// that was found.
func masterCluster(c *cli.Context, e *env) (observe.Cluster, error) {
	l := layoutOf(c)
	if f, _ := devDirectory(l); e.foundDev && f != nil {
		return devCluster(e, f)
	}
	if err := mastersOnly(l, "run it on a master; a dashboard also runs here: hactl dashboard --help"); err != nil {
		return observe.Cluster{}, err
	}
	cluster, err := config.Load(l)
	return seenFrom(l, cluster), err
}

// runStatus prints the cluster's report, once or repeatedly. The error carries the exit code:
// Unhealthy if the cluster is degraded or down, Unreachable if no part of it answered.
func runStatus(c *cli.Context, e *env, cluster observe.Cluster) error {
	col, err := cluster.Collector()
	if err != nil {
		return err
	}
	if c.Bool("watch") {
		return status.Watch{Format: c.String("output"), Every: c.Duration("every"), Terminal: isTerminal(e)}.Run(c.Context, e.stdout, col.WithWorkloads())
	}
	r := col.WithWorkloads()(c.Context)
	if err := c.Err(); err != nil {
		return err // an interrupted report is not the cluster's fault
	}
	if err := status.Render(e.stdout, r, c.String("output")); err != nil {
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
		return errUnhealthy
	default:
		return nil
	}
}

// errUnhealthy ends a command with that exit code and without a message.
var errUnhealthy error = &exitcode.Error{Code: exitcode.Unhealthy, Err: errors.New("")}
