package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/kube/stored"
	"github.com/hactl/hactl/internal/ops/backups"
	"github.com/hactl/hactl/internal/ops/undelete"
)

func undeleteCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "undelete", Usage: "bring back a deleted namespace or object, while the cluster runs", ArgsUsage: "TYPE/NAME",
		Description: "    hactl undelete namespace/shop\n    hactl undelete -n shop deployment/web\n\n" +
			"It creates the object as it was just before its deletion began, with all that it contained or owned, and binds\n" +
			"retained volumes to their claims. It shows its plan first, and overwrites nothing. If it is interrupted, run it\n" +
			"again. See docs/undelete.md",
		Flags: pastFlags("default", jsonFlag("table"), dryRunFlag(), yesFlag(),
			&cli.StringFlag{Name: "at", Usage: "bring back what is missing since this " + momentUsage},
			&cli.StringSliceFlag{Name: "without", Usage: "leave out `TYPE` or TYPE/NAME (repeatable)"},
			&cli.StringSliceFlag{Name: "operator-stopped",
				Usage: "the operator of `TYPE` or TYPE/NAME is stopped, so the status may follow in a second write (repeatable)"},
			&cli.StringSliceFlag{Name: "without-status",
				Usage: "bring back the custom resources of `TYPE` or TYPE/NAME as new ones; their operator can then overwrite data (repeatable)"},
			&cli.BoolFlag{Name: "all-backups", Usage: "read every backup, even if the newest ones and a sample of the others lack the name"},
			&cli.DurationFlag{Name: "wait", Value: 2 * time.Minute, Usage: "how long to wait for a deletion to end, or for a webhook to answer"},
		),
		Action: func(c *cli.Context) error {
			o, err := undeleteOptions(c, e)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
			defer cancel()
			plan, err := undelete.Run(ctx, o)
			switch {
			case plan == nil:
			case asJSON(c):
				return errors.Join(err, writeJSON(forTerminal(e), plan))
			case err == nil && plan.Changed:
				fmt.Fprintf(e.stdout, "%s is back: %d created, %d updated, %d lost\n",
					plain.Text(plan.Object), plan.Count(undelete.Create), plan.Count(undelete.Update), plan.Count(undelete.Lost))
			}
			return err
		},
	}
}

func undeleteOptions(c *cli.Context, e *env) (o undelete.Options, err error) {
	o = undelete.Options{Config: pastConfig(c, e), Namespace: c.String("namespace"), Wait: c.Duration("wait")}
	if o.Target, err = oneObject(c); err != nil {
		return o, err
	}
	if o.At, err = momentOf(c, "at"); err != nil {
		return o, err
	}
	o.AllBackups = c.Bool("all-backups")
	for flag, list := range map[string]*[]stored.Selector{"without": &o.Without, "without-status": &o.WithoutStatus, "operator-stopped": &o.OperatorStopped} {
		for _, text := range c.StringSlice(flag) {
			sel, err := selectorOf(c, cmp.Or(text, "/"), "") // an empty one would select everything
			if err != nil {
				return o, err
			}
			*list = append(*list, sel)
		}
	}
	if !c.Bool("dry-run") {
		o.Preserve = func(ctx context.Context) error {
			client, err := backups.Open(backups.Config{Layout: layoutOf(c), Master: nameOf(c, e), Progress: e.stderr})
			if err != nil {
				return err
			}
			defer client.Close()
			defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1)) // Save lowers it
			_, err = client.Save(ctx, backups.SaveOptions{})
			return err
		}
	}
	o.Confirm = func(p *undelete.Plan) (bool, error) {
		if err := printUndeletePlan(c, e, p); err != nil {
			return false, err
		}
		if p.Count(undelete.Create, undelete.Update) == 0 {
			fmt.Fprintln(e.stderr, "there is nothing to bring back")
			return false, nil
		}
		return confirmUnlessDry(c, e, fmt.Sprintf("Bring back %s?", plain.Text(p.Object)))
	}
	return o, nil
}

// printUndeletePlan prints the steps, but only counts those that need no attention. With -o json, it uses stderr.
func printUndeletePlan(c *cli.Context, e *env, p *undelete.Plan) error {
	out := e.stdout
	if asJSON(c) {
		out = e.stderr
	}
	fmt.Fprintln(out, plain.Text(p.Object+" as of "+p.AsOf.String()))
	rows := plain.Rows{{"ACTION", "NAMESPACE", "OBJECT", "NOTE"}}
	for _, s := range p.Steps {
		if s.Writes() || s.Note != "" {
			rows.Add(s.Action, cmp.Or(s.Namespace, "-"), s.Object, s.Note)
		}
	}
	if len(rows) > 1 {
		if err := plain.Table(out, rows); err != nil {
			return err
		}
	}
	fmt.Fprintf(out, "%d exist and stay as they are; controllers make %d again\n", p.Count(undelete.Keep), p.Count(undelete.Remade))
	warn(e, p.Warnings...)
	return nil
}
