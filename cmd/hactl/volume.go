package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/backup/chain"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/volume"
)

func volumeCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "volume", Usage: "look after the volumes of the add-on storage",
		Subcommands: []*cli.Command{{
			Name: "ls", Usage: "list the volumes, also deleted ones that are kept",
			Flags: []cli.Flag{rootFlag(), jsonFlag("table"), volumeTimeout(time.Minute)},
			Action: withAPI(func(ctx context.Context, c *cli.Context, api *apiclient.Client) error {
				all, err := volume.List(ctx, api)
				if err != nil {
					return err
				}
				return printVolumes(c, e, all)
			}),
		}, {
			Name: "discard", Usage: "delete the kept volumes of a deleted namespace or claim now", ArgsUsage: "NAMESPACE[/CLAIM]",
			Flags: []cli.Flag{rootFlag(), jsonFlag("table"), volumeTimeout(10 * time.Minute), dryRunFlag(), yesFlag()},
			Action: withAPI(func(ctx context.Context, c *cli.Context, api *apiclient.Client) error {
				if c.NArg() != 1 {
					return exitcode.Errorf(exitcode.Usage, "name one NAMESPACE or NAMESPACE/CLAIM").WithHint("hactl volume ls")
				}
				return volume.Discard(ctx, api, c.Args().First(), func(all []volume.Info) (bool, error) {
					if err := printVolumes(c, e, all); err != nil {
						return false, err
					}
					return confirmUnlessDry(c, e, "Delete the data of these volumes?")
				})
			}),
		}, {
			Name: "restore", Usage: "bring back lost volumes from their last copies",
			Description: "    hactl volume restore --lost w1\n    hactl volume restore --claim shop/db --at '2h ago'\n\n" +
				"It says what is lost, and asks. Without --lost or --claim, it restores the volumes whose directories are missing\n" +
				"on their nodes. It overwrites no data. See docs/volumes.md",
			Flags: []cli.Flag{
				&cli.StringSliceFlag{Name: "lost", Usage: "put the volumes of the permanently lost `NODE` on another node (repeatable)"},
				&cli.StringFlag{Name: "to", Usage: "that other `NODE`; by default, the one with the fewest volumes"},
				&cli.BoolFlag{Name: "all", Usage: "after hactl restore: have each node look for its volumes, and restore those that it lacks"},
				&cli.StringFlag{Name: "claim", Usage: "take the volume of `NAMESPACE/NAME` back to an earlier copy; its present directory is renamed"},
				&cli.StringFlag{Name: "at", Usage: "with --claim: the copy that was the latest at this `TIME`: '2h ago', or '2026-12-29 14:02:11' in local time"},
				&cli.StringFlag{Name: "namespace", Aliases: []string{"n"}, Usage: "only the volumes of this `NAMESPACE`"},
				&cli.StringFlag{Name: "copies",
					Usage: "if the latest copies of a namespace are not of one instant, `WHICH` to take: set (the last ones that are) or latest"},
				rootFlag(), jsonFlag("text"), volumeTimeout(24 * time.Hour), dryRunFlag(), yesFlag(),
			},
			Action: withAPI(func(ctx context.Context, c *cli.Context, api *apiclient.Client) error {
				o, err := volumeRestoreOptions(c, e)
				if err != nil {
					return err
				}
				plan, err := volume.Restore(ctx, api, o)
				if asJSON(c) {
					return errors.Join(err, writeJSON(forTerminal(e), map[string]any{"volumes": plan}))
				}
				for _, s := range plan {
					if !s.Planned() {
						fmt.Fprintln(e.stdout, plain.Text(s.String()))
					}
				}
				printSetNotes(e.stdout, plan)
				return err
			}),
		}},
	}
}

func volumeRestoreOptions(c *cli.Context, e *env) (o volume.Options, err error) {
	cluster, err := config.Load(layoutOf(c))
	if err != nil {
		return o, err
	}
	if !cluster.Addons.Storage.Backup.On() {
		return o, exitcode.Errorf(exitcode.Refused, "this cluster has no copies of its volumes: addons.storage.backup is not set").WithHint("docs/volumes.md")
	}
	var at chain.Moment
	if c.IsSet("at") {
		if at, err = chain.ParseMoment(c.String("at"), time.Now()); err != nil {
			return o, err
		}
		if at.Time.IsZero() {
			return o, exitcode.Errorf(exitcode.Usage, "--at needs a time, because the copies of volumes have no revisions").WithHint("--at '2h ago'")
		}
	}
	return volume.Options{
		Claim: c.String("claim"), At: at.Time, Namespace: c.String("namespace"), Copies: c.String("copies"),
		Every: cluster.Addons.Storage.Backup.WithDefaults().Every,
		Lost:  c.StringSlice("lost"), To: c.String("to"), All: c.Bool("all"), Dir: cluster.Addons.Storage.Dir(), Progress: e.stderr,
		Confirm: func(plan []*volume.Step) (bool, error) {
			for _, s := range plan {
				fmt.Fprintln(e.stderr, plain.Text(s.String()))
			}
			printSetNotes(e.stderr, plan)
			return confirmUnlessDry(c, e, "Restore these volumes?")
		},
	}, nil
}

func printSetNotes(w io.Writer, plan []*volume.Step) {
	for _, note := range volume.Notes(plan) {
		fmt.Fprintln(w, "warning:", plain.Text(note))
	}
}

func volumeTimeout(d time.Duration) cli.Flag {
	return &cli.DurationFlag{Name: "timeout", Value: d, Usage: "how long the command may take"}
}

func withAPI(do func(context.Context, *cli.Context, *apiclient.Client) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		api, err := connect.API(layoutOf(c))
		if err != nil {
			return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("the same command on a master, as root; or with --context NAME")
		}
		defer api.Close()
		ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
		defer cancel()
		return do(ctx, c, api)
	}
}

func printVolumes(c *cli.Context, e *env, all []volume.Info) error {
	if asJSON(c) {
		return writeJSON(forTerminal(e), map[string]any{"volumes": all})
	}
	rows := plain.Rows{{"CLAIM", "VOLUME", "NODE", "LAST COPY", "SET", "DELETED"}}
	for _, v := range all {
		copied, deleted := "-", "-"
		if !v.Copied.IsZero() {
			copied = fmt.Sprintf("%s ago, paused %.2fs", time.Since(v.Copied).Round(time.Second), v.Paused)
		}
		if !v.Deleted.IsZero() {
			deleted = plain.About(time.Since(v.Deleted)) + " ago, " + etcdBytes(v.Bytes)
		}
		rows.Add(v.Claim, v.Name, v.Node, copied, cmp.Or(v.Set, "-"), deleted)
	}
	return plain.Table(e.stdout, rows)
}
