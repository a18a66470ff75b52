package main

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/contexts"
)

func contextCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "context",
		Usage: "name the clusters that you manage from this machine, and select one",
		Description: "A context is a name for a cluster.yaml, which says how to log in to the masters. Commands that take --context act on\n" +
			"the cluster named there or in " + contextEnv + ". Otherwise they act on the current context, unless this machine is a\n" +
			"master or a worker, or has a dev cluster; reboot uses it even then. Contexts are in ~/.config/hactl/contexts.yaml, or in $HACTL_CONTEXTS.",
		Subcommands: []*cli.Command{
			{
				Name: "ls", Usage: "list the contexts", Flags: []cli.Flag{jsonFlag("table")},
				Before: noArguments,
				Action: func(c *cli.Context) error { return contextLs(c, e) },
			},
			{
				Name: "add", Usage: "add a context for a cluster.yaml", ArgsUsage: "[NAME] FILE",
				Description: "NAME defaults to the cluster's. The file is not copied. Only the first context becomes the current one.",
				Flags:       []cli.Flag{&cli.BoolFlag{Name: "force", Usage: "take the name away from another cluster, and accept new keys"}},
				Action:      func(c *cli.Context) error { return contextAdd(c, e) },
			},
			{
				Name: "use", Usage: "make a context the current one", ArgsUsage: "NAME",
				Action: withContextName(func(name string) error {
					if err := contexts.Use(e.getenv, name); err != nil {
						return err
					}
					fmt.Fprintf(e.stderr, "the current context is %s\n", name)
					if other := e.getenv(contextEnv); other != "" && other != name {
						warn(e, contextEnv+" is set: commands in this shell still act on "+other)
					}
					return nil
				}),
			},
			{
				Name: "rm", Usage: "forget a context; its cluster and its file stay", ArgsUsage: "NAME",
				Action: withContextName(func(name string) error { return contexts.Remove(e.getenv, name) }),
			},
			{
				Name: "current", Usage: "print the name of the selected context",
				Action: func(c *cli.Context) error {
					selected, err := contexts.Get(e.getenv, e.getenv(contextEnv))
					if err = cmp.Or(noArguments(c), err); err != nil {
						return err
					}
					_, err = fmt.Fprintln(e.stdout, selected.Name)
					return err
				},
			},
		},
	}
}

func withContextName(do func(name string) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.NArg() != 1 {
			return exitcode.Errorf(exitcode.Usage, "want the name of one context, but got %q", c.Args().Slice()).WithHint("hactl context ls")
		}
		return do(c.Args().First())
	}
}

func contextAdd(c *cli.Context, e *env) error {
	if c.NArg() < 1 || c.NArg() > 2 {
		return exitcode.Errorf(exitcode.Usage, "want [NAME] FILE, but got %q", c.Args().Slice()).WithHint("hactl context add cluster.yaml")
	}
	file := c.Args().Get(c.NArg() - 1)
	cluster, err := config.LoadFiles(file, contexts.Context{File: file}.DropIns()...)
	if err != nil {
		return err
	}
	name := cluster.Name
	if c.NArg() == 2 {
		name = c.Args().First()
	}
	if err := contexts.Add(e.getenv, name, file, c.Bool("force")); err != nil {
		return err
	}
	added, err := contexts.Get(e.getenv, name)
	if err != nil {
		return err
	}
	if c.Bool("force") {
		contexts.KnownFor(e.getenv, name).Forget()
	}
	state := "select it with hactl context use " + name
	if added.Current {
		state = "it is the current one"
	}
	fmt.Fprintf(e.stderr, "context %s names %s; %s\n", name, added.File, state)
	return nil
}

func contextLs(c *cli.Context, e *env) error {
	all, err := contexts.List(e.getenv)
	switch {
	case err != nil:
		return err
	case asJSON(c):
		return writeJSON(e.stdout, map[string]any{"contexts": all})
	case len(all) == 0:
		fmt.Fprintln(e.stderr, "there is no context\ntry: hactl context add FILE, with a cluster's cluster.yaml")
		return nil
	}
	if _, err := contexts.Get(e.getenv, ""); err != nil && !errors.Is(err, contexts.ErrNone) {
		warn(e, err.Error())
	}
	rows := plain.Rows{{"CURRENT", "NAME", "FILE"}}
	for _, x := range all {
		mark := ""
		if x.Current {
			mark = "*"
		}
		rows.Add(mark, x.Name, x.File)
	}
	return plain.Table(e.stdout, rows)
}
