package main

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/ops/adopt"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
	"github.com/hactl/hactl/internal/ops/converge"
)

func adoptCommand(e *env) *cli.Command {
	const together = "Run it on all masters at the same time: they take turns. If it is interrupted, run it again."
	return &cli.Command{
		Name:  "adopt",
		Usage: "take over a running kubeadm cluster, with a way back",
		Subcommands: []*cli.Command{
			{
				Name:  "plan",
				Usage: "print cluster.yaml for the kubeadm cluster of this master, and what would change",
				Description: "It only reads. What users of the cluster would notice goes to standard error. Exit code 3: the cluster\n" +
					"cannot be adopted as it is.\n\n    hactl adopt plan > cluster.yaml",
				Flags:  []cli.Flag{jsonFlag("yaml"), rootFlag()},
				Before: noArguments,
				Action: func(c *cli.Context) error { return runAdoptPlan(c, e) },
			},
			adoptStep(e, adopt.Apply, "hactl runs this cluster. To keep it so: hactl adopt commit; to go back: hactl adopt undo", &cli.Command{
				Name: "apply", Usage: "replace kubeadm's static pods by hactl's units",
				Description: together + "\n\n    hactl adopt apply --config cluster.yaml",
				Flags: []cli.Flag{&cli.StringFlag{
					Name: "config", Aliases: []string{"f"}, EnvVars: []string{"HACTL_CONFIG"}, TakesFile: true,
					Usage: "the `FILE` from hactl adopt plan, the same on all masters; empty: /etc/hactl/cluster.yaml",
				}},
			}),
			adoptStep(e, adopt.Undo, "kubeadm runs this master. Try: kubeadm upgrade plan", &cli.Command{
				Name: "undo", Usage: "give the cluster back to kubeadm, with everything written meanwhile",
				Description: together + "\n\n    hactl adopt undo",
			}),
			adoptStep(e, adopt.Commit, "hactl keeps this master. Never run kubeadm reset here.", &cli.Command{
				Name: "commit", Usage: "give up the way back, and encrypt the Secrets",
				Description: "Run it on all masters at the same time. The first one decides for all. The encryption needs Kubernetes 1.34 or later,\n" +
					"and takes about ten minutes. If it is interrupted, run it again.\n\n    hactl adopt commit",
			}),
		},
	}
}

func runAdoptPlan(c *cli.Context, e *env) error {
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
	if asJSON(c) {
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

// adoptStep completes a command that changes this master, and ends with the words next.
func adoptStep(e *env, do func(context.Context, converge.Config) (*adopt.Result, error), next string, cmd *cli.Command) *cli.Command {
	cmd.Flags = append(cmd.Flags,
		envFile("podmaster", "podmaster's binary `FILE`; empty: the one next to hactl"),
		envDuration("timeout", bootstrapTimeout, resumable),
		dryRunFlag(), yesFlag(), jsonFlag("table"), warningsFlag())
	cmd.Before = noArguments
	cmd.Action = func(c *cli.Context) error {
		cfg, closeSystemd, err := bootstrapConfig(c, e, layoutOf(c))
		if err != nil {
			return err
		}
		defer closeSystemd()
		cfg.Confirm = confirmer(c, e, proceedUnattended)
		ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
		defer cancel()
		result, err := do(ctx, cfg)
		switch {
		case err != nil:
			return err
		case asJSON(c):
			return writeJSON(e.stdout, result)
		case result.DryRun:
			next = "dry run: nothing was changed"
		case len(result.Steps) == 0:
			next = "nothing is left to do on this machine"
		}
		_, err = fmt.Fprintln(e.stderr, next)
		return err
	}
	return cmd
}
