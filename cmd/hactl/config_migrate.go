package main

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
)

func configMigrateCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:      "migrate",
		Usage:     "convert a configuration from hactl/v1alpha1 to hactl/v1, without changing what it means",
		ArgsUsage: "[FILE [DROP-IN…]]",
		Description: "Without FILE: the machine's /etc/hactl/cluster.yaml with its drop-ins. Prints the file with its comments, the new\n" +
			"apiVersion, and the old defaults written out. Says on stderr what switching each of those on would do.",
		Flags: []cli.Flag{rootFlag(), &cli.BoolFlag{Name: "write", Usage: "replace the file instead of printing it, and keep a copy"}},
		Action: func(c *cli.Context) error {
			m, err := config.Migrate(layoutOf(c), c.Args().Slice()...)
			if err != nil {
				return err
			}
			switch {
			case !c.Bool("write"):
				if _, err := e.stdout.Write(m.Text); err != nil {
					return err
				}
			case !m.Current:
				kept, err := m.Write()
				if err != nil {
					return err
				}
				fmt.Fprintf(e.stdout, "%s is now %s; the previous one is kept as %s\n", plain.Text(m.File), config.V1, plain.Text(kept))
			}
			if m.Current {
				fmt.Fprintf(e.stderr, "%s is %s already\n", plain.Text(m.File), config.V1)
				return nil
			}
			for _, k := range m.Kept {
				fmt.Fprintf(e.stderr, "kept %s: %s\n  %s\n", k.Path, k.Value, k.Effect)
			}
			fmt.Fprintf(e.stderr, "With %s, hactl join --worker also prepares its machine: forwarding, br_netfilter and containerd's configuration.\n", config.V1)
			fmt.Fprintf(e.stderr, "Older releases refuse %s: upgrade every master first. "+
				"Then copy the file to all of them, and run hactl bootstrap on each.\n", config.V1)
			return nil
		},
	}
}
