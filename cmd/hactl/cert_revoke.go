package main

import (
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/ops/cert"
)

func certRevokeNodeCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:      "revoke-node",
		Usage:     "revoke the access of a worker whose machine or certificate was stolen",
		ArgsUsage: "NAME",
		Description: "Runs on any master. The API servers deny every write of the node, so it can neither register again nor renew its\n" +
			"certificate. The node and its pods are deleted. It lists them, and asks; without a terminal and without --yes it\n" +
			"changes nothing. If it is interrupted, run it again.",
		Flags: []cli.Flag{
			rootFlag(), yesFlag(), dryRunFlag(),
			&cli.DurationFlag{Name: "timeout", Value: 2 * time.Minute, EnvVars: []string{"HACTL_TIMEOUT"}, Usage: "give up after this long; run the command again to continue"},
		},
		Action: func(c *cli.Context) error { return certRevokeNode(c, e) },
	}
}

func certRevokeNode(c *cli.Context, e *env) error {
	if c.NArg() != 1 {
		return exitcode.Errorf(exitcode.Usage, "want the name of one node").WithHint("kubectl get nodes")
	}
	return cert.RevokeNode(c.Context, cert.RevokeOptions{
		Layout: layoutOf(c), Node: c.Args().First(), Timeout: c.Duration("timeout"),
		DryRun: c.Bool("dry-run"), Confirm: confirmer(c, e, previewUnattended), Progress: e.stderr,
	})
}
