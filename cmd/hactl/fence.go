package main

import (
	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/failover/fencer"
)

// fenceCommand is hidden, because it arms the machine's watchdog, and only its unit is to run it.
func fenceCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "fence", Hidden: true,
		Usage: "stop this node's pods before the cluster gives it up (the unit hactl-fence runs this)",
		Flags: append([]cli.Flag{&cli.StringFlag{Name: "node", EnvVars: []string{"HACTL_NODE"}, Usage: "this node's `NAME`"}}, logFlags()...),
		Action: func(c *cli.Context) error {
			log, err := loggerOf(c, e)
			if err != nil {
				return err
			}
			if c.String("node") == "" {
				return exitcode.Errorf(exitcode.Usage, "--node is missing").WithHint("set nodeFailover: fence in cluster.yaml, and hactl starts this command on every node")
			}
			return fencer.Run(c.Context, layout.Layout{}, c.String("node"), log)
		},
	}
}
