package main

import (
	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/egress/daemon"
)

func egressCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "egress",
		Usage: "carry the API servers' connections to Services through nodes",
		Subcommands: []*cli.Command{
			{
				Name:  "proxy",
				Usage: "run a master's end (the unit hactl-egress runs this)",
				Flags: append([]cli.Flag{
					rootFlag(),
					&cli.StringFlag{Name: "name", EnvVars: []string{"HACTL_NAME"}, Usage: "this master's `NAME` in the configuration"},
				}, logFlags()...),
				Action: func(c *cli.Context) error { return runEgressProxy(c, e) },
			},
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

func runEgressProxy(c *cli.Context, e *env) error {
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
		return exitcode.Errorf(exitcode.Usage, "--name %q: the configuration has no such master", c.String("name")).WithHint("hactl egress proxy --name m1")
	}
	return daemon.Master(c.Context, cluster, self, layoutOf(c), log.With("master", self.Name))
}
