package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/retire"
	"github.com/hactl/hactl/internal/ops/worker"
)

func leaveCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "leave",
		Usage: "remove this master or worker from its cluster, without an interruption for clients",
		Description: "Hands over its singletons, lets its API server finish, removes its etcd member and stops everything, the\n" +
			"balancer last. Data and keys stay on the machine. To use it again: hactl reset, then hactl join.\n" +
			"On a terminal it asks first. If it is interrupted, run it again to continue.\n" +
			"Afterwards remove the master from cluster.yaml on the others.\n\n" +
			"Refused (exit code 3), before anything is changed, if the remaining masters would have no safe quorum.\n\n" +
			"On a worker: stops its pods, deletes the node, and disables what would start at the next boot.",
		Flags: []cli.Flag{
			envDuration("timeout", leaveTimeout, resumable),
			envBool("drain", "on a node: first move its pods to other nodes, as far as their disruption budgets allow"),
			dryRunFlag(), yesFlag(), jsonFlag("text"), rootFlag(), warningsFlag(),
		},
		Action: func(c *cli.Context) error {
			return runRetire(c, e, retire.Leave, proceedUnattended, func(r *converge.Result) string {
				return fmt.Sprintf("%s has left cluster %s. Next: remove it from cluster.yaml on the other masters", r.Master, r.Cluster)
			})
		},
	}
}

func resetCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "reset",
		Usage: "remove hactl's units, keys and state from this machine",
		Description: "Stops everything and removes unit files, certificates, keys, kubeconfigs and /var/lib/hactl with the etcd data.\n" +
			"/etc/hactl (configuration, token), logs and backups stay. If it is interrupted, run it again to continue.\n\n" +
			"Refused (exit code 3) while this machine is a voter of its cluster: run hactl leave first. --wipe-voter wipes it\n" +
			"anyway, for instance to end a whole cluster. On a worker it also does what hactl leave does.",
		Flags: []cli.Flag{
			forceFlag("wipe-voter", "wipe even a voter, which leaves its cluster with a dead member"),
			envDuration("timeout", leaveTimeout, resumable),
			dryRunFlag(), yesFlag(), jsonFlag("text"), rootFlag(), warningsFlag(),
		},
		Action: func(c *cli.Context) error {
			return runRetire(c, e, retire.Reset, refuseUnattended, func(*converge.Result) string {
				return "this machine has no units, keys or state of hactl now; a configuration and a token in /etc/hactl are kept"
			})
		},
	}
}

// runRetire runs leave or reset. farewell is what the command says afterwards about a master.
func runRetire(c *cli.Context, e *env, do func(context.Context, retire.Options) (retire.Result, error),
	otherwise unattended, farewell func(*converge.Result) string) error {
	l := layoutOf(c)
	r, err := do(c.Context, retire.Options{
		Layout: l, DryRun: c.Bool("dry-run"), Drain: c.Bool("drain"), Timeout: c.Duration("timeout"),
		Confirm: confirmer(c, e, otherwise),
		Force:   func() bool { return overrides(c, e, "force") },
		Node:    func() (worker.Config, func(), error) { return workerConfig(c, e) },
		Master: func() (converge.Config, func(), error) {
			if err := cmp.Or(noArguments(c), needsSystemd(c, "for masters of hactl dev: hactl dev stop NAME, or hactl dev down")); err != nil {
				return converge.Config{}, nil, err
			}
			return bootstrapConfig(c, e, l)
		},
	})
	switch {
	case err != nil:
		return err
	case asJSON(c) && r.Master != nil:
		return writeJSON(e.stdout, r.Master)
	case asJSON(c) && r.Worker != nil:
		return writeJSON(e.stdout, r.Worker)
	case r.Master != nil && !r.Master.DryRun:
		fmt.Fprintln(e.stderr, farewell(r.Master))
	}
	return nil
}
