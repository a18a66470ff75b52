package main

import (
	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/retire"
)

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
			&cli.DurationFlag{Name: "timeout", Value: leaveTimeout, EnvVars: []string{"HACTL_TIMEOUT"}, Usage: "give up after this long; run the command again to continue"},
			dryRunFlag(), yesFlag(), jsonFlag("text"), rootFlag(), warningsFlag(),
		},
		Action: func(c *cli.Context) error { return runReset(c, e) },
	}
}

func runReset(c *cli.Context, e *env) error {
	return runRetire(c, e, retire.Reset, refuseUnattended, func(*converge.Result) string {
		return "this machine has no units, keys or state of hactl now; a configuration and a token in /etc/hactl are kept"
	})
}
