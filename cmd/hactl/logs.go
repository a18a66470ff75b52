package main

import (
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/master/logs"
)

func logsCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:      "logs",
		Usage:     "print the logs of this machine's components",
		ArgsUsage: "[UNIT…]",
		Description: "Reads the journal or, in a dev cluster, the log files. UNIT is a systemd unit, a singleton, or a short name:\n" +
			"etcd, apiserver, lb, agent, scheduler, kcm. Without UNIT: all of hactl's units, and the kubelet.\n" +
			"    hactl logs etcd apiserver --since 10m\n" +
			"    hactl logs -f agent",
		Flags: []cli.Flag{
			rootFlag(),
			&cli.StringFlag{Name: "name", Usage: "in a dev cluster: the master's `NAME`; default: the first one that runs"},
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, EnvVars: []string{"HACTL_FOLLOW"}, Usage: "keep printing new lines until Ctrl-C"},
			&cli.IntFlag{Name: "lines", Aliases: []string{"n"}, Value: 100, EnvVars: []string{"HACTL_LINES"}, DefaultText: "100; 0 with --since",
				Usage: "only the last `N` lines (in a dev cluster: of each unit); 0: all"},
			envString("since", "how far back: a duration, or a time such as '2026-12-29 14:02'"),
		},
		Action: func(c *cli.Context) (err error) {
			o := logs.Options{Units: c.Args().Slice(), Lines: c.Int("lines"), Follow: c.Bool("follow")}
			switch {
			case o.Lines < 0:
				return exitcode.Errorf(exitcode.Usage, "--lines %d: want 0 or more", o.Lines)
			case c.IsSet("name") && !e.foundDev:
				return exitcode.Errorf(exitcode.Usage, "--name selects a master of a dev cluster that was found without --root").WithHint("hactl logs on that master")
			}
			if since := c.String("since"); since != "" {
				if o.Since, err = sinceOf(since, time.Now()); err != nil {
					return err
				}
				if !c.IsSet("lines") {
					o.Lines = 0
				}
			}
			return logs.Print(c.Context, layoutOf(c), o, e.stdout, e.stderr)
		},
	}
}
