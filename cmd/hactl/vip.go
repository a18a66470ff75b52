package main

import (
	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/vip"
)

func vipCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "vip",
		Usage: "hold frontDoor.vip, or stand by for it (the unit hactl-vip runs this)",
		Flags: append([]cli.Flag{
			rootFlag(),
			&cli.StringFlag{Name: "name", EnvVars: []string{"HACTL_NAME"}, Usage: "this master's `NAME` in the configuration"},
		}, logFlags()...),
		Action: func(c *cli.Context) error { return runVIP(c, e) },
	}
}

func runVIP(c *cli.Context, e *env) error {
	log, err := loggerOf(c, e)
	if err != nil {
		return err
	}
	cluster, err := config.Load(layoutOf(c))
	if err != nil {
		return err
	}
	self, ok := cluster.MasterByName(c.String("name"))
	switch {
	case !ok:
		return exitcode.Errorf(exitcode.Usage, "--name %q: the configuration has no such master", c.String("name")).WithHint("hactl vip --name m1")
	case cluster.FrontDoor.VIP == "":
		return exitcode.Errorf(exitcode.Usage, "the configuration has no frontDoor.vip").WithHint("hactl bootstrap adds and removes this unit")
	}
	return vip.RunUnit(c.Context, cluster, self, layoutOf(c), log.With("master", self.Name))
}
