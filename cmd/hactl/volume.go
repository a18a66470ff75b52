package main

import (
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/volume"
	"github.com/hactl/hactl/internal/volumes/node"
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
		}},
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

func confirmUnlessDry(c *cli.Context, e *env, question string) (bool, error) {
	if c.Bool("dry-run") {
		fmt.Fprintln(e.stderr, "dry run: nothing was changed")
		return false, nil
	}
	return confirmer(c, e, refuseUnattended)(question)
}

func printVolumes(c *cli.Context, e *env, all []volume.Info) error {
	if asJSON(c) {
		return writeJSON(forTerminal(e), map[string]any{"volumes": all})
	}
	rows := plain.Rows{{"CLAIM", "VOLUME", "NODE", "DELETED"}}
	for _, v := range all {
		deleted := "-"
		if !v.Deleted.IsZero() {
			deleted = plain.About(time.Since(v.Deleted)) + " ago, " + etcdBytes(v.Bytes)
		}
		rows.Add(v.Claim, v.Name, v.Node, deleted)
	}
	return plain.Table(e.stdout, rows)
}

// volumeAgentCommand is hidden, because only its unit is to run it.
func volumeAgentCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "volume-agent", Hidden: true,
		Usage: "look after this node's volumes (the unit hactl-volumes runs this)",
		Flags: append([]cli.Flag{&cli.StringFlag{Name: "node", EnvVars: []string{"HACTL_NODE"}, Usage: "this node's `NAME`"}}, logFlags()...),
		Action: func(c *cli.Context) error {
			log, err := loggerOf(c, e)
			if err != nil {
				return err
			}
			if c.String("node") == "" {
				return exitcode.Errorf(exitcode.Usage, "--node is missing").WithHint("nothing, because hactl starts this command on the nodes that need it; see docs/volumes.md")
			}
			return node.Run(c.Context, layout.Layout{}, c.String("node"), log)
		},
	}
}
