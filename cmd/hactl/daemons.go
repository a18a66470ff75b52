package main

import (
	"context"
	"log/slog"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/failover/fencer"
	"github.com/hactl/hactl/internal/kube/egress/daemon"
	"github.com/hactl/hactl/internal/vip"
	"github.com/hactl/hactl/internal/volumes/node"
)

// The commands that only their units run, and that have no settings of their own.

func egressCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "egress",
		Usage: "carry the API servers' connections to Services through nodes",
		Subcommands: []*cli.Command{
			masterDaemon(e, "proxy", "run a master's end (the unit hactl-egress runs this)", daemon.Master),
			{
				Name:  "tunnel",
				Usage: "run a node's end (the unit hactl-tunnel runs this)",
				Flags: append([]cli.Flag{rootFlag()}, logFlags()...),
				Action: func(c *cli.Context) error {
					log, err := loggerOf(c, e)
					if err == nil {
						daemon.Node(c.Context, layoutOf(c), log)
					}
					return err
				},
			},
		},
	}
}

func vipCommand(e *env) *cli.Command {
	return masterDaemon(e, "vip", "hold frontDoor.vip, or stand by for it (the unit hactl-vip runs this)", runVIP)
}

func runVIP(ctx context.Context, cluster *config.Cluster, self config.Master, l layout.Layout, log *slog.Logger) error {
	if cluster.FrontDoor.VIP == "" {
		return exitcode.Errorf(exitcode.Usage, "the configuration has no frontDoor.vip").WithHint("hactl bootstrap adds and removes this unit")
	}
	return vip.RunUnit(ctx, cluster, self, l, log)
}

// masterDaemon is a command that calls run for the master that --name names.
func masterDaemon(e *env, name, usage string, run func(context.Context, *config.Cluster, config.Master, layout.Layout, *slog.Logger) error) *cli.Command {
	return &cli.Command{
		Name: name, Usage: usage,
		Flags: append([]cli.Flag{rootFlag(), masterNameFlag()}, logFlags()...),
		Action: func(c *cli.Context) error {
			log, err := loggerOf(c, e)
			if err != nil {
				return err
			}
			cluster, err := config.Load(layoutOf(c))
			if err != nil {
				return err
			}
			self, ok := cluster.MasterByName(c.String("name"))
			if !ok {
				return exitcode.Errorf(exitcode.Usage, "--name %q: the configuration has no such master", c.String("name")).WithHint("%s --name m1", c.Command.HelpName)
			}
			return run(c.Context, cluster, self, layoutOf(c), log.With("master", self.Name))
		},
	}
}

// fenceCommand is hidden, because it arms the machine's watchdog, and only its unit is to run it.
func fenceCommand(e *env) *cli.Command {
	const hint = "set nodeFailover: fence in cluster.yaml, and hactl starts this command on every node"
	return nodeDaemon(e, "fence", "stop this node's pods before the cluster gives it up (the unit hactl-fence runs this)", hint, fencer.Run)
}

// volumeAgentCommand is hidden, because only its unit is to run it.
func volumeAgentCommand(e *env) *cli.Command {
	const hint = "nothing, because hactl starts this command on the nodes that need it; see docs/volumes.md"
	return nodeDaemon(e, "volume-agent", "look after this node's volumes (the unit hactl-volumes runs this)", hint, node.Run)
}

// nodeDaemon is a hidden command that calls run for the node that --node names. hint is for a user who types it without that.
func nodeDaemon(e *env, name, usage, hint string, run func(context.Context, layout.Layout, string, *slog.Logger) error) *cli.Command {
	return &cli.Command{
		Name: name, Usage: usage, Hidden: true,
		Flags: append([]cli.Flag{envString("node", "this node's `NAME`")}, logFlags()...),
		Action: func(c *cli.Context) error {
			log, err := loggerOf(c, e)
			if err != nil {
				return err
			}
			if c.String("node") == "" {
				return exitcode.Errorf(exitcode.Usage, "--node is missing").WithHint("%s", hint)
			}
			return run(c.Context, layout.Layout{}, c.String("node"), log)
		},
	}
}
