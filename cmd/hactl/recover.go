package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/recovery"
	"github.com/hactl/hactl/internal/status/collect"
)

func recoverCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "recover",
		Usage: "restart the cluster from one master's data after most masters were permanently lost",
		Description: "Shows what data each master has, and which has the newest. On that one, the command makes a new cluster of one\n" +
			"member from everything in its log. The other surviving masters join automatically, and the rest when they come\n" +
			"back. Refused (exit code 3) while a quorum is still possible. The old data is kept. If the command is\n" +
			"interrupted, run it again to continue. See docs/disaster.md\n\n" +
			"With --keep it makes one cluster of two, as hactl status suggests. With --bump-revision it makes all watchers\n" +
			"of a running cluster list again, and loses no write.\n\n" +
			"    hactl recover --dry-run --lost m1,m2\n" +
			"    hactl recover --lost m1,m2",
		Flags: append(recoverFlags(), rootFlag(), masterNameFlag()),
		Action: func(c *cli.Context) error {
			l := layoutOf(c)
			cluster, err := config.Load(l)
			if err != nil {
				return err
			}
			self, err := recoverSelf(cluster, c.String("name"), collect.Locals(cluster, l))
			if err != nil {
				return err
			}
			return runRecover(c, e, recovery.Config{Cluster: cluster, Layout: l, Self: self}, nil)
		},
	}
}

// recoverSelf finds out which master this machine is: by name or, if that is empty, by the
// machine's certificate, addresses or host name.
func recoverSelf[T any](cluster *config.Cluster, name string, locals map[string]T) (string, error) {
	if name == "" {
		for self := range locals {
			return self, nil
		}
	}
	m, err := local.WhoAmI(cluster, name)
	return m.Name, err
}

func recoverFlags() []cli.Flag {
	return []cli.Flag{
		envList("lost", "`MASTERS` that are unreachable and permanently lost"),
		envBool("use-damaged", "accept this master's data although it differs from that of other members"),
		&cli.StringFlag{Name: "keep", EnvVars: []string{"HACTL_KEEP_MASTER"},
			Usage: "if the masters have different histories: keep that of `MASTER`, and make the others join it"},
		envBool("bump-revision", "if etcd's revision has gone back: raise it, as a restore does"),
		envDuration("backup-wait", time.Minute, "how long the backup before the recovery may take; 0: make none"),
		envDuration("timeout", 30*time.Minute, "give up after this long"),
		dryRunFlag(), yesFlag(), jsonFlag("table"),
	}
}

// runRecover calls wake, unless it is nil, once it is certain that the cluster is to be recovered.
func runRecover(c *cli.Context, e *env, cfg recovery.Config, wake func(context.Context) error) error {
	if err := noArguments(c); err != nil {
		return err
	}
	bump := c.Bool("bump-revision")
	if bumpsAnyway := c.IsSet("keep") || c.IsSet("lost"); bump && bumpsAnyway {
		return exitcode.Errorf(exitcode.Usage, "--keep and --lost raise the revision themselves").WithHint("the same command without --bump-revision")
	}
	cfg, err := withOutput(cfg, e)
	if err != nil {
		return err
	}
	cfg.Lost, cfg.BackupWait, cfg.UseDamaged = c.StringSlice("lost"), c.Duration("backup-wait"), overrides(c, e, "use-damaged")
	cfg.Reached = killAt(e)
	resumes := recovery.BumpBegun(cfg.Layout) && !c.IsSet("lost")
	merge := resumes
	if asked := bump || c.IsSet("keep"); asked && !resumes {
		merge = !recovery.Begun(cfg.Layout)
	}
	o := recovery.Options{Config: cfg, DryRun: c.Bool("dry-run"), Confirm: confirmer(c, e, refuseUnattended)}
	o.Connect = func(ctx context.Context, l layout.Layout) (recovery.Manager, func(), error) {
		if wake != nil && !merge {
			if err := wake(ctx); err != nil {
				return nil, nil, err
			}
		}
		manager, err := localManager(l, cfg.Cluster)
		return manager, func() { manager.Close() }, err
	}
	if !asJSON(c) {
		o.Table = e.stdout
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	if merge {
		var report *recovery.MergeReport
		if bump || resumes {
			report, err = recovery.BumpRevision(ctx, o)
		} else {
			report, err = recovery.Merge(ctx, o, c.String("keep"))
		}
		if report != nil && asJSON(c) {
			return writeJSON(e.stdout, report)
		}
		return err
	}
	report, err := recovery.Recover(ctx, o)
	switch {
	case report != nil && asJSON(c):
		return cmp.Or(err, writeJSON(e.stdout, report))
	case report != nil && report.Recovered != nil:
		printRecovered(e, cfg, report.Recovered)
	}
	return err
}

func withOutput(cfg recovery.Config, e *env) (_ recovery.Config, err error) {
	cfg.Say = func(format string, args ...any) { fmt.Fprintln(e.stderr, plain.Text(fmt.Sprintf(format, args...))) }
	cfg.Logger, err = logging.New(e.stderr, logging.Config{Level: slog.LevelError.String()})
	return cfg, err
}

// bumpRevision completes an undo, once the master called self runs again.
func bumpRevision(ctx context.Context, e *env, l layout.Layout, self string) error {
	cluster, err := config.Load(l)
	if err != nil {
		return err
	}
	manager, err := localManager(l, cluster)
	if err != nil {
		return err
	}
	defer manager.Close()
	cfg, err := withOutput(recovery.Config{Cluster: cluster, Layout: l, Self: self, Manager: manager}, e)
	if err != nil {
		return err
	}
	return recovery.Bump(ctx, cfg)
}

func printRecovered(e *env, cfg recovery.Config, done *recovery.Recovered) {
	cfg.Say("etcd serves on %s, after %.1fs. Its old data is in %s", cfg.Self, done.Took, done.Aside)
	switch dev, dir := devMaster(cfg.Layout, e); {
	case !cfg.Cluster.Etcd.Uses(config.AutoRebuild):
		cfg.Say("autoRebuild is off, so the other masters do not join automatically. hactl status shows the command for each")
	case dev != "":
		cfg.Say("The other masters that still have their files join automatically. For the rest: hactl dev up%s", dir)
	default:
		cfg.Say("The other masters join automatically as soon as they run. Next: hactl status")
	}
}
