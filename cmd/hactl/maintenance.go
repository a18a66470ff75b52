package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/ops/maintenance"
)

func maintenanceCommand(e *env) *cli.Command {
	flags := func(more ...cli.Flag) []cli.Flag { return append(more, jsonFlag("text"), rootFlag()) }
	timeout := envDuration("timeout", 10*time.Minute, resumable)
	nodeOnly := envBool("node-only", "of a master, only move the pods: it keeps serving, and may not go down")
	lapse := envDuration("lapse", 0, "end the maintenance automatically after this time without a renewal; 0: never")
	return &cli.Command{
		Name:  "maintenance",
		Usage: "take a master or worker out of service, and bring it back",
		Subcommands: []*cli.Command{
			{
				Name: "begin", Usage: "move everything away from a machine, and say when it may go down", ArgsUsage: "MACHINE",
				Description: "Cordons its node and evicts the pods, within their disruption budgets. A master then stops its API server,\n" +
					"and hands over singletons, the virtual IP and etcd's leadership. This lasts until hactl maintenance end, also\n" +
					"across reboots. Run it on any master; if it is interrupted, run it again.\n\n" +
					"Refused (exit code 3) if the cluster cannot do without the machine, or another master is in maintenance.",
				Flags: flags(timeout, nodeOnly, lapse, deleteUnmanagedFlag(),
					forceFlag("accept-outage", "accept an outage, and leave pods that nothing would replace; never for a second master"), dryRunFlag()),
				Action: func(c *cli.Context) error {
					return runMaintenance(c, e, maintenance.Begin, func(r *maintenance.Result) string {
						if !r.MayGoDown {
							return "the pods have left %[1]s, which still serves as a master. Afterwards: hactl maintenance end %[1]s"
						}
						return "%[1]s may go down now. Afterwards: hactl maintenance end %[1]s"
					})
				},
			},
			{
				Name: "end", Usage: "bring a machine back into service, and wait until it is healthy", ArgsUsage: "MACHINE",
				Description: "Undoes what begin did: a node that was cordoned before stays cordoned.",
				Flags: flags(timeout, forceFlag("skip-wait", "do not wait until it is healthy"), dryRunFlag(),
					envBool("wait-for-workloads", "also wait until the evicted workloads have as many ready pods as before")),
				Action: func(c *cli.Context) error {
					return runMaintenance(c, e, maintenance.End, func(*maintenance.Result) string { return "%s is not in maintenance" })
				},
			},
			{
				Name: "renew", Usage: "give a maintenance a new --lapse, from now on", ArgsUsage: "MACHINE",
				Flags: flags(timeout, lapse),
				Action: func(c *cli.Context) error {
					return runMaintenance(c, e, maintenance.Renew, func(*maintenance.Result) string { return "%s stays in maintenance" })
				},
			},
			{
				Name: "check", Usage: "say by exit code whether the cluster can do without a machine now", ArgsUsage: "[MACHINE]",
				Description: "Changes and reserves nothing. MACHINE defaults to this one. A worker can only check itself, and does not see\n" +
					"whether other nodes would take its pods.\n" +
					"Exit code 0: it may go down; 3: it may not; 5: the cluster cannot be asked.",
				Flags: flags(nodeOnly, deleteUnmanagedFlag()),
				Action: func(c *cli.Context) error {
					return runMaintenance(c, e, maintenance.Check, func(*maintenance.Result) string { return "the cluster can do without %s now" })
				},
			},
			{
				Name: "ls", Usage: "list the machines that are in maintenance",
				Flags:  []cli.Flag{envBool("all", "also the masters and nodes that are in service"), jsonFlag("table"), rootFlag()},
				Action: func(c *cli.Context) error { return listMaintenance(c, e) },
			},
		},
	}
}

func deleteUnmanagedFlag() cli.Flag {
	return envBool("delete-unmanaged", "also evict pods that no controller would replace")
}

// runMaintenance runs begin, end, renew or check. success returns what to say, as a format for the machine's name.
func runMaintenance(c *cli.Context, e *env, do func(context.Context, maintenance.Options) (*maintenance.Result, error),
	success func(*maintenance.Result) string) error {
	named := c.NArg() == 1 && c.Args().First() != ""
	if optional := c.Command.Name == "check" && c.NArg() == 0; !optional && !named {
		return exitcode.Errorf(exitcode.Usage, "want the name of one master or node").WithHint("hactl maintenance ls --all")
	}
	for _, flag := range []string{"timeout", "lapse"} {
		if c.Duration(flag) < 0 {
			return exitcode.Errorf(exitcode.Usage, "--%s %v: want more than 0", flag, c.Duration(flag))
		}
	}
	if c.Command.Name == "renew" && !c.IsSet("lapse") { // the default would make the maintenance last for ever
		return exitcode.Errorf(exitcode.Usage, "want --lapse").WithHint("--lapse 5m; or --lapse 0, so that it lasts until hactl maintenance end")
	}
	if c.Command.Name != "check" {
		if err := mastersOnly(layoutOf(c), "run it on a master"); err != nil {
			return err
		}
	}
	r, err := do(c.Context, maintenance.Options{
		Layout: layoutOf(c), Machine: c.Args().First(), NodeOnly: c.Bool("node-only"), DeleteUnmanaged: overrides(c, e, "delete-unmanaged"),
		Force: overrides(c, e, "force"), DryRun: c.Bool("dry-run"), Reason: c.String("reason"), By: by(), Timeout: c.Duration("timeout"), Progress: e.stderr,
		AwaitWorkloads: c.Bool("wait-for-workloads"), Lapse: c.Duration("lapse"),
	})
	switch {
	case r != nil && asJSON(c):
		return cmp.Or(err, writeJSON(e.stdout, r))
	case err == nil && !r.DryRun:
		fmt.Fprintf(e.stderr, success(r)+"\n", plain.Word(r.Machine))
	}
	return err
}

func listMaintenance(c *cli.Context, e *env) error {
	if err := cmp.Or(noArguments(c), mastersOnly(layoutOf(c), "run it on a master")); err != nil {
		return err
	}
	l, err := maintenance.List(c.Context, maintenance.Options{Layout: layoutOf(c)}, c.Bool("all"))
	switch {
	case err != nil:
		return err
	case asJSON(c):
		return writeJSON(e.stdout, l)
	case len(l.Machines) == 0:
		fmt.Fprintln(e.stderr, "no machine is in maintenance")
		return nil
	}
	rows := plain.Rows{{"MACHINE", "ROLE", "STATE", "SINCE", "BY", "REASON"}}
	for _, m := range l.Machines {
		rows.Add(m.Machine, m.Role, cmp.Or(m.State, "in service"), since(m.Since, time.Now()), plain.OrDash(m.By), plain.OrDash(m.Reason))
	}
	return plain.Table(e.stdout, rows)
}
