package main

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/adopt"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
)

func adoptCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "adopt",
		Usage: "examine a running kubeadm cluster; hactl cannot take it over yet",
		Subcommands: []*cli.Command{
			{
				Name:  "plan",
				Usage: "print cluster.yaml for the kubeadm cluster of this master, and what would change",
				Description: "It only reads. What users of the cluster would notice goes to standard error. Exit code 3: the cluster\n" +
					"cannot be adopted as it is.\n\n    hactl adopt plan > cluster.yaml",
				Flags:  []cli.Flag{jsonFlag("yaml"), rootFlag()},
				Action: func(c *cli.Context) error { return runAdoptPlan(c, e) },
			},
		},
	}
}

func runAdoptPlan(c *cli.Context, e *env) error {
	if err := noArguments(c); err != nil {
		return err
	}
	asJSON, err := wantsJSON(c, "yaml")
	if err != nil {
		return err
	}
	p, err := adopt.Plan(c.Context, layoutOf(c))
	if err != nil {
		return err
	}
	var text []byte
	if len(p.Refusals) == 0 {
		if text, err = config.BriefWithVersion(p.Cluster); err != nil {
			return err
		}
	}
	if asJSON {
		err = writeJSON(e.stdout, struct {
			plan.Plan
			Config string `json:"config"`
		}{p, string(text)})
	} else {
		_, err = e.stdout.Write(text)
		for _, d := range p.Differences {
			fmt.Fprintf(e.stderr, "changes: %s\n", plain.Text(d))
		}
		for _, r := range p.Refusals {
			fmt.Fprintf(e.stderr, "refused: %s\n    try: %s\n", plain.Text(r.Problem), plain.Text(r.Fix))
		}
	}
	if err == nil && len(p.Refusals) > 0 {
		return exitcode.Errorf(exitcode.Refused, "this cluster cannot be adopted as it is").WithHint("fix that, then hactl adopt plan")
	}
	return err
}
