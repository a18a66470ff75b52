package main

import (
	"fmt"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/units/systemd"
)

func renderUnitsCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "render-units",
		Usage: "print a master's systemd units, as hactl bootstrap installs them",
		Description: "Prints all unit files, each after a line with its path, or writes them into --dir. Nothing is installed.\n" +
			"Without --name: for the master that hactl bootstrap would make of this machine. With --worker: for a balancer\n" +
			"on a machine that is not a master (docs/load-balancer.md).",
		Flags: []cli.Flag{
			rootFlag(),
			envString("name", "the master's `NAME` in the configuration"),
			envBool("worker", "only the units of a balancer, on a machine that is not a master"),
			envString("listen", "with --worker: `IP:PORT` or :PORT; empty: the control-plane endpoint's port on every address"),
			envFile("dir", "write the files into `DIR` instead"),
			&cli.StringFlag{Name: "hactl", EnvVars: []string{"HACTL_PROGRAM"}, TakesFile: true,
				Usage: "the `FILE` of the hactl binary, with podmaster in the same directory; empty: this binary"},
			envInt("systemd-version", 0, "render for this `VERSION`; 0: the version that runs here, or else an old one"),
		},
		Before: noArguments,
		Action: func(c *cli.Context) error { return renderUnits(c, e) },
	}
}

func renderUnits(c *cli.Context, e *env) error {
	o := bootstrap.UnitsOptions{
		Layout: layoutOf(c), Name: c.String("name"), Worker: c.Bool("worker"), Listen: c.String("listen"),
		Hactl: c.String("hactl"), SystemdVersion: c.Int("systemd-version"),
	}
	if o.Hactl == "" {
		self, err := hactlBinary()
		if err != nil {
			return err
		}
		o.Hactl = self
	}
	files, who, err := bootstrap.Units(c.Context, o)
	if err != nil {
		return err
	}
	dir := c.String("dir")
	if dir == "" {
		for i, f := range files {
			if i > 0 {
				fmt.Fprintln(e.stdout)
			}
			fmt.Fprintf(e.stdout, "# %s\n%s", filepath.Join(systemd.UnitDir, f.Name), f.Text)
		}
		return nil
	}
	if err := bootstrap.WriteUnits(dir, files); err != nil {
		return err
	}
	fmt.Fprintf(e.stderr, "%d unit files of %s in %s\n", len(files), who, dir)
	for _, kept := range atomicfile.Copies(dir) {
		fmt.Fprintf(e.stderr, "%s has what was there before, and was not hactl's\n", kept)
	}
	return nil
}
