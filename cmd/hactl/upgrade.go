package main

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/upgrade/plan"
	"github.com/hactl/hactl/internal/ops/upgrade/rollout"
	"github.com/hactl/hactl/internal/status"
)

func upgradeCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "upgrade",
		Usage: "upgrade the whole control plane to another version of Kubernetes or of hactl",
		Description: "Runs on any master. The masters' agents do the work, one after the other, even if this command ends.\n\n" +
			"    hactl upgrade plan --from kubernetes/server/bin\n" +
			"    hactl upgrade apply --from kubernetes/server/bin",
		Subcommands: []*cli.Command{
			{
				Name:  "plan",
				Usage: "show what an upgrade would do, in which order, and what prevents it",
				Description: "Checks the API servers, the new programs and every part of the cluster, and changes nothing. It reports everything\n" +
					"that prevents the upgrade, and how to fix it: a skipped minor release, kubelets that are too old or too new, APIs in\n" +
					"use that the new version removes, unknown flags, webhooks that do not answer, an unhealthy cluster, no recent\n" +
					"backup. docs/upgrade.md lists the checks.\n\n" +
					"Exit code 0: the upgrade is possible (there may be warnings); 4: it is not.",
				Flags:  append(planFlags(), jsonFlag("table")),
				Action: func(c *cli.Context) error { return upgradePlan(c, e) },
			},
			{
				Name:  "apply",
				Usage: "do what plan says, one master after the other; run it again to continue after a pause or a failure",
				Description: "The other masters fetch the programs from this one. First all API servers are upgraded, then kube-controller-manager and\n" +
					"kube-scheduler. The first master is the canary: the others wait for --canary. Each one must serve and accept a write\n" +
					"before the next one starts. If one does not, it is rolled back, and no other master starts.\n\n" +
					"The command shows the progress. Ctrl-C only ends the command, not the upgrade: see hactl upgrade status.\n\n" +
					"Exit code 0: all masters run the new version; 1: a master failed; 3: the upgrade was paused, or another one is in\n" +
					"progress; 4: the upgrade is not possible.",
				Flags: append(planFlags(),
					&cli.DurationFlag{Name: "canary", Value: time.Minute, EnvVars: []string{"HACTL_CANARY"}, Usage: "how long the other masters wait after the first"},
					&cli.DurationFlag{Name: "pause-between", EnvVars: []string{"HACTL_PAUSE_BETWEEN"}, Usage: "how long each master waits after the previous one"},
					&cli.StringFlag{Name: "window", EnvVars: []string{"HACTL_WINDOW"}, Usage: "`WHEN` a master may start, in UTC: \"Sat 02:00-05:00\", \"Mon-Fri 22:00-04:00\""},
					&cli.BoolFlag{Name: "dry-run", EnvVars: []string{"HACTL_DRY_RUN"}, Usage: "only say what would be done: hactl upgrade plan"},
					followFlag()),
				Action: func(c *cli.Context) error { return upgradeApply(c, e) },
			},
			{
				Name:        "status",
				Usage:       "show how far the last upgrade has got, and what comes next",
				Description: "Exit code 0: it is in progress or done, or there was none; 4: it has stopped.",
				Flags:       []cli.Flag{jsonFlag("table"), rootFlag()},
				Action:      func(c *cli.Context) error { return upgradeStatus(c, e) },
			},
			{
				Name:        "pause",
				Usage:       "upgrade no further masters; hactl upgrade apply continues",
				Description: "A master that has started finishes its part.",
				Flags:       []cli.Flag{rootFlag()},
				Action:      func(c *cli.Context) error { return upgradePause(c, e) },
			},
			{
				Name:  "rollback",
				Usage: "undo the last upgrade, or the part of it that was done",
				Description: "Each master has kept its old programs. First kube-controller-manager and kube-scheduler are rolled back, then the API\n" +
					"servers. Kubernetes does not promise that an older minor release can read everything that a newer one wrote.\n\n" +
					"Exit code 4: a kubelet is newer than the old API servers; --ignore Kubelets rolls back anyway.",
				Flags: []cli.Flag{
					yesFlag(), ignoreCheckFlag(),
					&cli.BoolFlag{Name: "dry-run", EnvVars: []string{"HACTL_DRY_RUN"}, Usage: "only say what would be done"},
					followFlag(), rootFlag(),
				},
				Action: func(c *cli.Context) error { return upgradeRollback(c, e) },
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

func followFlag() cli.Flag {
	return &cli.DurationFlag{Name: "timeout", EnvVars: []string{"HACTL_TIMEOUT"}, Usage: "stop showing the progress after this long; the upgrade continues. 0: show it to the end"}
}

func planFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name: "from", EnvVars: []string{"HACTL_FROM"}, TakesFile: true,
			Usage: "`FOLDER` with Kubernetes' new programs, or kubernetes-server-linux-*.tar.gz; empty: the newest from hactl-kube or hactl kube get",
		},
		&cli.BoolFlag{Name: "hactl", EnvVars: []string{"HACTL_HACTL"}, Usage: "upgrade hactl itself, and etcd with it, to the version of this program; with --from, before Kubernetes"},
		&cli.StringFlag{
			Name: "package", EnvVars: []string{"HACTL_PACKAGE"}, TakesFile: true,
			Usage: "with --hactl: the .deb or .rpm `FILE` from which this program was installed; the other masters install it, too",
		},
		ignoreCheckFlag(), nameFlag(), rootFlag(),
	}
}

func ignoreCheckFlag() cli.Flag {
	return &cli.StringSliceFlag{Name: "ignore", EnvVars: []string{"HACTL_IGNORE"}, Usage: "treat the errors of the check `NAME` (as printed, or all) as warnings; may be repeated"}
}

func upgradePlan(c *cli.Context, e *env) error {
	if err := noArguments(c); err != nil {
		return err
	}
	if err := checkPackageFlag(c); err != nil {
		return err
	}
	asJSON, err := wantsJSON(c, "table")
	if err != nil {
		return err
	}
	if c.Bool("hactl") {
		if c.String("from") != "" {
			return exitcode.Errorf(exitcode.Usage, "one plan covers either hactl or Kubernetes").WithHint("hactl upgrade plan --hactl, then hactl upgrade plan --from FOLDER")
		}
		return withUpgrade(c, e, func(ctx context.Context, t upgradeTool) error {
			p, _, err := t.planHactl(ctx, c)
			if err != nil {
				return err
			}
			return show(p, e, asJSON)
		})
	}
	return withPrograms(c, func(from string) error {
		p, err := planOf(c, from)
		if err != nil {
			return err
		}
		return show(p, e, asJSON)
	})
}

func show(p *plan.Plan, e *env, asJSON bool) (err error) {
	if asJSON {
		err = writeJSON(e.stdout, p)
	} else {
		err = p.Table(e.stdout)
	}
	if err != nil {
		return err
	}
	return p.Err()
}

// planOf checks the upgrade to the programs in a folder.
func planOf(c *cli.Context, from string) (*plan.Plan, error) {
	if err := plan.CheckIgnore(c.StringSlice("ignore")); err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "--ignore: %w", err).WithHint("hactl upgrade plan --help")
	}
	ctx, l := c.Context, layoutOf(c)
	cluster, err := config.Load(l)
	if err != nil {
		return nil, err
	}
	self, err := bootstrap.WhoAmI(cluster, c.String("name"))
	if err != nil {
		return nil, err
	}
	facts, err := plan.Gather(ctx, plan.Config{
		Cluster: cluster, Layout: l, Master: self.Name, From: from,
		Report: func(ctx context.Context) (*status.Report, error) { return api.ClusterReport(ctx, cluster, l) },
		Agent:  func(ctx context.Context, m config.Master) error { return takesPart(ctx, l, cluster, m) },
	})
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err // an interrupted check is not the cluster's fault
	}
	return plan.New(facts, c.StringSlice("ignore")), nil
}

// withPrograms calls f with the folder of the new programs. Programs from an archive are
// unpacked, and removed after f returns.
func withPrograms(c *cli.Context, f func(dir string) error) error {
	const hint = "hactl kube get VERSION, then the same command with --from and the folder that it prints"
	l := layoutOf(c)
	cluster, _, err := clusterOrDefault(c)
	if err != nil {
		return err
	}
	bin, managed := preflight.KubeBin(l, cluster, true)
	from := c.String("from")
	if from == "" {
		if from = bin.Newest(c.Context); from == "" {
			return exitcode.Errorf(exitcode.Usage, "--from is missing: where are Kubernetes' new programs?").WithHint(hint)
		}
	}
	if _, err := os.Stat(from); err != nil {
		return exitcode.Errorf(exitcode.Usage, "--from: %s: %w", binaries.Redacted(from), errors.Unwrap(err)).WithHint(hint)
	}
	if from, err = filepath.Abs(from); err != nil {
		return err
	}
	scratch := bin.Dir // /tmp is often small or mounted noexec
	if !managed || unix.Access(scratch, unix.W_OK) != nil {
		scratch = os.TempDir()
	}
	dir, done, err := binaries.Open(c.Context, from, scratch)
	if err != nil {
		return err
	}
	defer done()
	return f(dir)
}

// takesPart returns an error if a master's agent is too old to take part in upgrades.
func takesPart(ctx context.Context, l layout.Layout, cluster *config.Cluster, m config.Master) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	answer, err := api.Opener(l, cluster, m)(ctx, rollout.PathPrograms)
	var refused *api.Error
	if errors.As(err, &refused) && refused.Code == http.StatusNotFound {
		return errors.New("it is an older release, which cannot take part in upgrades")
	}
	if err != nil {
		return err
	}
	return answer.Close()
}
