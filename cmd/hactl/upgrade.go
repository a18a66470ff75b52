package main

import (
	"cmp"
	"context"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/ops/upgrade/control"
	"github.com/hactl/hactl/internal/ops/upgrade/rollout"
)

func upgradeCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "upgrade",
		Usage: "upgrade the whole control plane to another version of Kubernetes or of hactl",
		Description: "Runs on any master. The masters' agents do the work, one after the other, even if this command ends.\n\n" +
			"    hactl upgrade plan --from kubernetes/server/bin\n" +
			"    hactl upgrade apply --from kubernetes/server/bin --steps 2\n" +
			"    hactl upgrade finalize",
		Subcommands: []*cli.Command{
			{
				Name:  "plan",
				Usage: "show what an upgrade would do, in which order, and what prevents it",
				Description: "Checks the API servers, the new binaries and every part of the cluster, and changes nothing. It reports everything\n" +
					"that prevents the upgrade, and how to fix it: a skipped minor release, kubelets that are too old or too new, APIs in\n" +
					"use that the new version removes, unknown flags, unreachable webhooks, an unhealthy cluster, no recent\n" +
					"backup. docs/upgrade.md lists the checks.\n\n" +
					"Exit code 0: the upgrade is possible (there may be warnings); 4: it is not.",
				Flags:  append(planFlags(), jsonFlag("table")),
				Action: func(c *cli.Context) error { return upgradePlan(c, e) },
			},
			{
				Name:  "apply",
				Usage: "upgrade one master after the other; run it again to continue after a pause or a failure",
				Description: "The other masters fetch the binaries from this one. First all API servers are upgraded, then kube-controller-manager and\n" +
					"kube-scheduler. The first master is the canary: the others wait for --canary. Each one must serve and accept a write\n" +
					"before the next one starts. If one does not, it is rolled back, and no other master starts.\n\n" +
					"With --steps 2, a new minor release emulates the old one until hactl upgrade finalize.\n\n" +
					"The command shows the progress. Ctrl-C only ends the command, not the upgrade: see hactl upgrade status.\n\n" +
					"Exit code 0: all masters run the new version; 1: a master failed; 3: the upgrade was paused, or another one is in\n" +
					"progress; 4: the upgrade is not possible.",
				Flags:  append(planFlags(), paceFlags()...),
				Action: upgradeAction(e, proceedUnattended, control.Apply),
			},
			{
				Name:  "finalize",
				Usage: "end the emulation of the previous minor release, and with it the safe rollback",
				Description: "The second step of a minor upgrade. It runs the same checks as the first, and restarts the API servers, then\n" +
					"kube-controller-manager and kube-scheduler, one master after the other. Afterwards kube-proxy follows, and\n" +
					"kubelets can be upgraded. Run it again to continue after a pause or a failure. -o json prints the plan.\n\n" +
					"Exit code 0: nothing is emulated any more; 1: a master failed; 3: it was paused, or an upgrade is in progress;\n" +
					"4: a check prevents it.",
				Flags:  append(paceFlags(), yesFlag(), ignoreCheckFlag(), jsonFlag("table"), nameFlag(), rootFlag()),
				Action: func(c *cli.Context) error { return upgradeFinalize(c, e) },
			},
			{
				Name:        "status",
				Usage:       "show how far the last upgrade has got, and what comes next",
				Description: "Exit code 0: it is in progress or done, or there was none; 4: it has stopped.",
				Flags:       []cli.Flag{jsonFlag("table"), rootFlag()},
				Before:      noArguments,
				Action:      func(c *cli.Context) error { return upgradeStatus(c, e) },
			},
			{
				Name:        "pause",
				Usage:       "upgrade no further masters; hactl upgrade apply continues",
				Description: "A master that has started finishes its part.",
				Flags:       []cli.Flag{dryRunFlag(), rootFlag()},
				Action:      upgradeAction(e, proceedUnattended, control.Pause),
			},
			{
				Name:  "rollback",
				Usage: "undo the last upgrade, or the part of it that was done",
				Description: "Each master has kept its old binaries. First kube-controller-manager and kube-scheduler are rolled back, then the API\n" +
					"servers. Across a minor release this is safe until hactl upgrade finalize, if the upgrade took two steps.\n\n" +
					"Exit code 4: the upgrade was finalized, or a kubelet is newer than the old API servers; --ignore rolls back anyway.",
				Flags:  []cli.Flag{yesFlag(), ignoreCheckFlag(), dryRunFlag(), followFlag(), rootFlag()},
				Action: upgradeAction(e, refuseUnattended, control.Rollback),
			},
			{
				Name:   "work",
				Usage:  "do this master's part; the agent runs it",
				Hidden: true,
				Flags:  []cli.Flag{nameFlag()},
				Action: func(c *cli.Context) error { return upgradeWork(c, e) },
			},
		},
	}
}

// paceFlags are those of the commands that begin a rollout.
func paceFlags() []cli.Flag {
	return []cli.Flag{
		envDuration("canary", time.Minute, "how long the other masters wait after the first"),
		envDuration("pause-between", 0, "how long each master waits after the previous one"),
		envString("window", "`WHEN` a master may start, in UTC: \"Sat 02:00-05:00\", \"Mon-Fri 22:00-04:00\""),
		dryRunFlag(), followFlag(),
	}
}

func followFlag() cli.Flag {
	return envDuration("timeout", 0, "stop showing the progress after this long; the upgrade continues. 0: show it to the end")
}

func planFlags() []cli.Flag {
	return []cli.Flag{
		envFile("from", "`DIR` with Kubernetes' new binaries, or kubernetes-server-linux-*.tar.gz; empty: the newest from hactl-kube or hactl kube get"),
		envBool("hactl", "upgrade hactl itself, and etcd with it, to the version of this binary; "+
			"upgrade apply takes --from, too, and upgrades Kubernetes afterwards"),
		envFile("package", "with --hactl: the .deb or .rpm `FILE` from which this binary was installed; the other masters install it, too"),
		envInt("steps", 1, "`N` steps for a minor release: 2 emulates the old one until hactl upgrade finalize, 1 has no safe rollback"),
		ignoreCheckFlag(), nameFlag(), rootFlag(),
	}
}

func ignoreCheckFlag() cli.Flag {
	return envList("ignore", "treat the errors of the check `NAME` (as printed, or all) as warnings; may be repeated")
}

// upgradeOptions reads the flags of any upgrade command.
func upgradeOptions(c *cli.Context, e *env) (o control.Options, err error) {
	o = control.Options{
		Layout: layoutOf(c), Name: c.String("name"), Offline: !systemdRuns(layoutOf(c)),
		From: c.String("from"), Hactl: c.Bool("hactl"), Package: c.String("package"), Ignore: c.StringSlice("ignore"), TwoSteps: c.Int("steps") == 2,
		Canary: c.Duration("canary"), Between: c.Duration("pause-between"), Follow: c.Duration("timeout"),
		DryRun: c.Bool("dry-run"), By: by(), Progress: e.stderr,
	}
	o.Given.Canary, o.Given.Between, o.Given.Window = c.IsSet("canary"), c.IsSet("pause-between"), c.IsSet("window")
	if err := noArguments(c); err != nil {
		return o, err
	}
	if o.Package != "" && !o.Hactl {
		return o, exitcode.Errorf(exitcode.Usage, "--package only goes with --hactl: it names hactl's own package").WithHint("--from DIR, for Kubernetes' binaries")
	}
	if o.Window, err = upgrade.ParseWindow(c.String("window")); err != nil {
		return o, exitcode.Errorf(exitcode.Usage, "--window: %w", err).WithHint("hactl upgrade apply --help")
	}
	if steps := c.Int("steps"); steps < 0 || steps > 2 {
		return o, exitcode.Errorf(exitcode.Usage, "--steps is %d: want 1 or 2", steps).WithHint("hactl upgrade apply --help")
	}
	if o.Canary < 0 || o.Between < 0 {
		return o, exitcode.Errorf(exitcode.Usage, "--canary and --pause-between cannot be less than 0").WithHint("hactl upgrade apply --help")
	}
	o.Executable, err = hactlBinary()
	return o, err
}

// upgradeAction is the action of a command that changes the upgrade's record.
func upgradeAction(e *env, otherwise unattended, do func(context.Context, control.Options) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		o, err := upgradeOptions(c, e)
		if err != nil {
			return err
		}
		o.Confirm = confirmer(c, e, otherwise)
		return etcdadmin.Explain(do(c.Context, o))
	}
}

func upgradePlan(c *cli.Context, e *env) error {
	o, err := upgradeOptions(c, e)
	if err != nil {
		return err
	}
	if o.Hactl && o.From != "" {
		return exitcode.Errorf(exitcode.Usage, "one plan covers either hactl or Kubernetes").
			WithHint("hactl upgrade plan --hactl, then hactl upgrade plan --from DIR")
	}
	p, err := control.Plan(c.Context, o)
	if err != nil {
		return etcdadmin.Explain(err)
	}
	if asJSON(c) {
		return cmp.Or(writeJSON(e.stdout, p), p.Err())
	}
	return cmp.Or(p.Table(e.stdout), p.Err())
}

func upgradeFinalize(c *cli.Context, e *env) error {
	return upgradeAction(e, refuseUnattended, func(ctx context.Context, o control.Options) error {
		p, err := control.Finalize(ctx, o)
		if p != nil && asJSON(c) {
			return cmp.Or(writeJSON(e.stdout, p), err)
		}
		return err
	})(c)
}

func upgradeStatus(c *cli.Context, e *env) error {
	report, err := control.Status(c.Context, control.Options{Layout: layoutOf(c)})
	switch {
	case err != nil:
		return etcdadmin.Explain(err)
	case asJSON(c):
		err = writeJSON(e.stdout, report)
	default:
		err = report.Table(e.stdout)
	}
	if err == nil && report.Stopped() {
		return errUnhealthy
	}
	return err
}

func upgradeWork(c *cli.Context, e *env) error {
	self, err := hactlBinary()
	if err = cmp.Or(noArguments(c), err); err != nil {
		return err
	}
	return etcdadmin.Explain(rollout.Run(c.Context, rollout.Options{Name: c.String("name"), Hactl: self, Journaled: killAt(e), Progress: e.stderr}))
}
