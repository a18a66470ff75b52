package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/contexts"
	"github.com/hactl/hactl/internal/desk/reboot"
	"github.com/hactl/hactl/internal/desk/relay"
)

func rebootCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "reboot", Usage: "patch and reboot machines in turn, over SSH", ArgsUsage: "--all | MACHINE...",
		Description: "For each master, then each worker: begins a maintenance, runs the command, reboots, and ends the maintenance.\n" +
			"It stops at the first machine that does not come back healthy. For 24 hours, the same command continues there.\n" +
			"    hactl reboot --all --run 'apt-get update && apt-get -y --with-new-pkgs upgrade'",
		// What is rebooted, and what runs there, never comes from the environment.
		Flags: append(append(deskFlags(), sshFlags()...),
			&cli.StringFlag{Name: "config", Aliases: []string{"f"}, TakesFile: true, Usage: "the cluster's configuration `FILE`, instead of a context"},
			&cli.BoolFlag{Name: "all", Usage: "all masters and workers of the configuration"},
			&cli.StringFlag{Name: "run", Usage: "a shell `COMMAND` to run as root before each reboot"},
			&cli.IntFlag{Name: "batch", Value: 1, Usage: "reboot `N` workers together"},
			&cli.BoolFlag{Name: "again", Usage: "also reboot the machines that an unfinished run has rebooted"},
			envDuration("timeout", 10*time.Minute, "how long a machine may take for each of: leaving service, booting, becoming healthy"),
			forceFlag("accept-outage", "accept an outage, and leave pods that nothing would replace"),
			deleteUnmanagedFlag(), dryRunFlag(), jsonFlag("text"),
		),
		Action: func(c *cli.Context) error { return runReboot(c, e) },
	}
}

func runReboot(c *cli.Context, e *env) error {
	switch {
	case c.Bool("all") == c.Args().Present():
		return exitcode.Errorf(exitcode.Usage, "want either --all or the names of machines").WithHint("hactl reboot --all --dry-run")
	case c.Int("batch") < 1:
		return exitcode.Errorf(exitcode.Usage, "--batch %d: want at least 1", c.Int("batch"))
	case c.Duration("timeout") <= 0:
		return exitcode.Errorf(exitcode.Usage, "--timeout %v: want more than 0", c.Duration("timeout"))
	case c.IsSet("config") && c.IsSet("context"):
		return exitcode.Errorf(exitcode.Usage, "both -f and --context name a cluster: want one of them")
	}
	target, err := rebootTarget(c, e)
	if err != nil {
		return err
	}
	ssh, err := openSSH(c, e)
	if err != nil {
		return err
	}
	defer ssh.Close()
	r, err := reboot.Run(c.Context, reboot.Options{
		Cluster: target.Cluster, KnownCA: target.Known.Identity().CA, Host: func(m config.Machine) reboot.Host { return ssh.Host(m) },
		Machines: c.Args().Slice(), Command: c.String("run"), Batch: c.Int("batch"), Again: c.Bool("again"),
		Force: overrides(c, e, "force"), DeleteUnmanaged: overrides(c, e, "delete-unmanaged"), Reason: c.String("reason"), Timeout: c.Duration("timeout"),
		DryRun: c.Bool("dry-run"), Confirm: confirmer(c, e, refuseUnattended), Progress: e.stderr,
	})
	switch err = adaptHint(deskHints(c, e), err); {
	case r != nil && asJSON(c):
		return cmp.Or(err, writeJSON(e.stdout, r))
	case err == nil && !r.DryRun && !e.declined:
		fmt.Fprintln(e.stderr, "every machine has had its turn, and is back in service")
	}
	return err
}

func rebootTarget(c *cli.Context, e *env) (target relay.Target, err error) {
	if !c.IsSet("config") {
		return deskTarget(c, e)
	}
	file, err := filepath.Abs(c.String("config"))
	if err == nil && !ondisk.Exists(file) {
		err = exitcode.Errorf(exitcode.Usage, "%s does not exist", file)
	}
	if err != nil {
		return target, err
	}
	target.Cluster, err = contexts.Context{File: file}.Cluster() // as hactl apply reads it
	return target, err
}
