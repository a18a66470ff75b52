package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/ops/backups"
)

func backupCommand(e *env) *cli.Command {
	flags := func(more ...cli.Flag) []cli.Flag {
		return append([]cli.Flag{rootFlag(), envDuration("timeout", time.Hour, "give up after this long")}, more...)
	}
	identity := identityFlag("the key `FILE` that opens the backup; default: this master's recovery key")
	gentle := envBool("gentle", "throttle: take several times as long, so that API clients notice less; scheduled backups do this")
	name := envString("name", "this master's `NAME`; default: the host's")
	return &cli.Command{
		Name:  "backup",
		Usage: "back up the whole cluster into one encrypted file; list and check backups",
		Description: "A backup holds etcd's data, the CAs and other shared secrets, and the configuration: enough to start on new\n" +
			"machines. The agents make backups on the schedule in etcd.backup of the configuration. See docs/backup.md",
		Subcommands: []*cli.Command{
			{
				Name: "save", Usage: "make a backup now", ArgsUsage: "[FILE|-|dir:///directory|s3://bucket/prefix]",
				Description: "Without an argument the backup goes to the configured destinations, like scheduled ones, and old backups are\n" +
					"removed there. FILE must not exist yet; - is stdout.",
				Flags: flags(jsonFlag("table"), gentle, &cli.TimestampFlag{Name: "due", Layout: time.RFC3339, Hidden: true}, name, dryRunFlag()),
				Action: withBackups(e, func(ctx context.Context, c *cli.Context, client *backups.Client) error {
					saved, err := client.Save(ctx, backups.SaveOptions{To: c.Args().First(), Stdout: e.stdout, Due: c.Timestamp("due"), DryRun: c.Bool("dry-run")})
					if saved == nil {
						return err
					}
					return printSaved(e, saved, asJSON(c))
				}),
			},
			{
				Name: "ls", Usage: "list the backups in the configured destinations, or in one", ArgsUsage: "[dir:///directory|s3://bucket/prefix]",
				Description: "Works without etcd and without a key.", Flags: flags(jsonFlag("table")),
				Before: oneOptionalArgument,
				Action: func(c *cli.Context) error { return backupLs(c, e) },
			},
			{
				Name: "verify", Usage: "read a whole backup and check it", ArgsUsage: "[FILE|-|NAME|dir:///directory[/NAME]|s3://bucket/prefix[/NAME]]",
				Description: "Without an argument it checks the newest backup. With --restore it also restores it into a temporary etcd\n" +
					"member, and starts a kube-apiserver on that, from the backup's files alone. It needs no cluster, only the key.",
				Flags: flags(jsonFlag("table"), identity, gentle, toFlag("check"),
					envBool("restore", "also do a test restore"),
					envDuration("calm", 0, "with --gentle, use hardly any CPU time for this long; scheduled test restores do this"),
					&cli.StringFlag{Name: "id", Usage: "the newest backup with this `ID`, which follows the cluster's name in a backup's name"},
					envFile("scratch", "`DIR` for the test restore; default: hactl's own, next to etcd's data"),
				),
				Before: oneOptionalArgument,
				Action: func(c *cli.Context) error { return backupVerify(c, e) },
			},
			{
				Name: "config", Usage: "print the cluster.yaml in a backup", ArgsUsage: "[FILE|-|NAME|dir:///directory[/NAME]|s3://bucket/prefix[/NAME]]",
				Description: "It includes the drop-ins. To restore on machines with other addresses, write these into it:\n\n" +
					"    hactl backup config --identity recovery.key s3://backups/prod > cluster.yaml\n" +
					"    hactl restore --identity recovery.key --config cluster.yaml s3://backups/prod",
				Flags:  flags(identity),
				Before: oneOptionalArgument,
				Action: func(c *cli.Context) error { return printBackedUpConfig(c, e) },
			},
			backupHistoryCommand(e), backupGetCommand(e),
			{
				Name: "copy", Usage: "fetch the newest backups from the other masters, if no share or bucket has them",
				Description: "The agents do this after each backup, so that every master keeps the newest ones.",
				Flags:       flags(jsonFlag("table"), name, dryRunFlag()),
				Action: withBackups(e, func(ctx context.Context, c *cli.Context, client *backups.Client) error {
					copied, err := client.Copy(ctx, c.Bool("dry-run"))
					if copied == nil {
						return err
					}
					return printCopied(e, copied, err, asJSON(c))
				}),
			},
			{
				Name: "stream", Hidden: true, Usage: "do this master's part of the continuous backup (started by the agent)", Flags: []cli.Flag{rootFlag(), name},
				Before: noArguments,
				Action: func(c *cli.Context) error {
					client, err := backups.Open(backups.Config{Layout: layoutOf(c), Master: nameOf(c, e), Throttle: true})
					if err != nil {
						return err
					}
					defer client.Close()
					return client.Stream(c.Context)
				},
			},
			{
				Name: "prune", Usage: "remove the backups that the configuration does not keep", Flags: flags(dryRunFlag(), yesFlag()),
				Description: "The newest complete backup is never removed, nor are backups of other clusters.",
				Action: withBackups(e, func(ctx context.Context, c *cli.Context, client *backups.Client) error {
					return client.Prune(ctx, backups.PruneOptions{DryRun: c.Bool("dry-run"), Confirm: confirmer(c, e, refuseUnattended)})
				}),
			},
			{
				Name: "key", Usage: "print the recovery key, which opens every backup", Flags: flags(),
				Description: "Keep it somewhere other than the masters: without it, only etcd.backup.recipients can open the backups.",
				Action: withBackups(e, func(ctx context.Context, _ *cli.Context, client *backups.Client) error {
					return client.PrintKey(ctx, e.stdout)
				}),
			},
		},
	}
}

// throttled reports whether --gentle was given, and then limits this process to one CPU.
func throttled(c *cli.Context) bool {
	gentle := c.Bool("gentle")
	if gentle {
		runtime.GOMAXPROCS(1)
	}
	return gentle
}

// withBackups is the action of a command that needs the cluster. Only one with ArgsUsage takes an
// argument.
func withBackups(e *env, do func(ctx context.Context, c *cli.Context, client *backups.Client) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if err := noArguments(c); err != nil && c.Command.ArgsUsage == "" {
			return err
		}
		if err := oneOptionalArgument(c); err != nil {
			return err
		}
		client, err := backups.Open(backups.Config{Layout: layoutOf(c), Master: nameOf(c, e), Throttle: throttled(c), Progress: e.stderr})
		if err != nil {
			return err
		}
		defer client.Close()
		ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
		defer cancel()
		return etcdadmin.Explain(do(ctx, c, client))
	}
}

func printSaved(e *env, r *job.Result, asJSON bool) error {
	if asJSON {
		return writeJSON(e.stdout, r)
	}
	rows := plain.Rows{{"NAME", "SIZE", "REVISION", "KEYS", "DESTINATION", "RESULT"}}
	for _, p := range r.Destinations {
		result := "stored"
		if len(p.Pruned) > 0 {
			result += fmt.Sprintf(", %d old ones removed", len(p.Pruned))
		}
		if p.Unpruned != "" {
			result += "; old ones were not removed: " + p.Unpruned
		}
		rows.Add(r.Name, etcdBytes(r.Size), r.Manifest.Revision, r.Manifest.Keys, p.Destination, cmp.Or(p.Error, result))
		if p.Hint != "" {
			fmt.Fprintln(e.stderr, plain.Text(p.Destination+": try: "+p.Hint))
		}
	}
	return plain.Table(e.stdout, rows)
}

// printCopied prints the backups that were copied before err, if any, and returns that.
func printCopied(e *env, r *backups.Copied, err error, asJSON bool) error {
	if asJSON {
		return errors.Join(err, writeJSON(e.stdout, r))
	}
	for _, name := range r.Names {
		fmt.Fprintln(e.stdout, name)
	}
	switch {
	case err == nil && len(r.Names) == 0:
		fmt.Fprintln(e.stderr, "there is nothing to copy")
	case r.DryRun:
		fmt.Fprintf(e.stderr, "%d to copy; nothing was changed\n", len(r.Names))
	}
	return err
}
