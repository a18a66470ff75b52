package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/ops/netcheck"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/recovery"
	"github.com/hactl/hactl/internal/ops/upgrade/rollout"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units/systemd"
)

const bootstrapTimeout = 30 * time.Minute

// leaveTimeout is that of leave and reset, which wait for no cache to fill.
const leaveTimeout = 10 * time.Minute

func bootstrapCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "bootstrap",
		Usage: "make this machine a master: run the same command on each of them",
		Description: "Run it on all masters, in any order, with the same cluster.yaml and the same token. They find each other, compare\n" +
			"their configurations, and create the cluster; if it already runs, the machine joins it. Progress is recorded in\n" +
			"/var/lib/hactl/bootstrap.json: if the command is interrupted or the machine reboots, run it again to continue.\n" +
			"On a machine that is already a master, it applies a changed configuration and restarts only what changed.\n\n" +
			"Only the first master in the configuration creates the cluster, and only while it sees all others: a master that\n" +
			"lost its disk never creates a second one. The command returns when API server, balancer and singletons serve.\n" +
			"If masters are nodes (mastersAsNodes), it goes on until this one is ready and its pods reach a Service.\n\n" +
			"Exit codes: 0 this machine is a master; 2 the configuration is wrong; 3 refused (another machine has this name, this\n" +
			"one was removed, the configurations differ); 4 the machine fails a check (hactl preflight); 6 timed out waiting\n" +
			"for the other masters.\n\n" +
			"    (umask 077 && hactl token create > /etc/hactl/token)   # once; copy it and cluster.yaml to all masters\n" +
			"    hactl bootstrap --config cluster.yaml",
		Flags: append(bootstrapFlags(),
			envList("without", "create the cluster without master `NAME`, which is not available now and may join later (repeatable)"),
			envBool("allow-even", "accept an even number of masters, which tolerates no more failures than one master fewer"),
		),
		Action: func(c *cli.Context) error { return runBootstrap(c, e, false) },
	}
}

func joinCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:      "join",
		Usage:     "add this machine to a running cluster, as a master or a worker",
		ArgsUsage: "[--worker TOKEN]",
		Description: "Does what hactl bootstrap does, but never creates a cluster. The machine needs the cluster's token, which must\n" +
			"still be valid (hactl token rotate on a master makes a new one).\n\n" +
			"If the configuration has spares and enough masters run, the machine becomes a spare. It replaces a master that is\n" +
			"lost, either automatically (etcd.replaceAfter) or immediately when you say so:\n\n" +
			"    hactl join --in-place-of m2                   # on the spare; m2 is permanently lost\n\n" +
			"With --worker the machine becomes a node that runs pods, and --name names that node. It needs the package hactl-node:\n\n" +
			"    hactl token create --worker                   # on a master\n" +
			"    hactl join --worker TOKEN                     # on the new machine",
		Flags: append(append(bootstrapFlags(),
			envString("in-place-of", "replace master `NAME`, which is lost: its etcd member is removed"),
			envDuration("lost-for", 0, "with --in-place-of: refuse unless all other masters have been unable to reach it for `TIME`"),
			envBool("allow-even", "accept an even number of masters")), workerFlags()...),
		Action: func(c *cli.Context) error {
			if c.Bool("worker") {
				return joinWorker(c, e)
			}
			if err := onlyWorkers(c); err != nil {
				return err
			}
			return runBootstrap(c, e, true)
		},
	}
}

func bootstrapFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "config", Aliases: []string{"f"}, EnvVars: []string{"HACTL_CONFIG"}, TakesFile: true,
			Usage: "the cluster's configuration `FILE`, copied to /etc/hactl/cluster.yaml; empty: the one already there, or for a restore the backup's"},
		envString("name", "this master's `NAME` in the configuration; empty: found by this machine's addresses, then its host name"),
		envFile("podmaster", "podmaster's binary `FILE`; empty: the one next to hactl"),
		ignorePreflightFlag(),
		envDuration("timeout", bootstrapTimeout, resumable),
		dryRunFlag(),
		jsonFlag("table"),
		rootFlag(),
		warningsFlag(),
	}
}

func runBootstrap(c *cli.Context, e *env, join bool) error {
	if err := noArguments(c); err != nil {
		return err
	}
	l := layoutOf(c)
	if err := needsSystemd(c, "to run masters in directories: hactl dev up"); err != nil {
		return err
	}
	if err := worker.RefuseAsMaster(l); err != nil {
		return err
	}
	var ignore []string
	if s := journal.ReadSpare(l); s != nil { // run by the agent, with nobody to repeat the flags
		ignore = s.Ignore
		if c.String("podmaster") == "" && s.Podmaster != "" {
			if err := c.Set("podmaster", s.Podmaster); err != nil {
				return err
			}
		}
	}
	ignore = append(ignore, c.StringSlice("ignore-preflight")...)
	slices.Sort(ignore)
	ignore = slices.Compact(ignore)
	cfg, closeSystemd, err := bootstrapConfig(c, e, l, ignore...)
	if err != nil {
		return err
	}
	defer closeSystemd()
	if file, err := config.LoadFiles(cmp.Or(cfg.File, l.ConfigFile())); err == nil && len(file.Addons.Own) > 0 {
		fmt.Fprintln(e.stderr, "warning: your own add-ons in the file are not applied: keep them in a file outside /etc/hactl, for hactl apply -f FILE --ssh")
	}
	cfg.Confirm = confirmer(c, e, refuseUnattended)
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	request := membership.Request{
		Without: c.StringSlice("without"), JoinOnly: join, InPlaceOf: c.String("in-place-of"), LostFor: c.Duration("lost-for"),
		AsSpare: journal.SpareRecord{Podmaster: c.String("podmaster"), Ignore: ignore},
	}
	upgrading := rollout.StartedByUpgrade(e.getenv)
	result, err := bootstrap.RunWith(ctx, cfg, request, converge.Wanted{KeepAddons: upgrading})
	if bootstrapped := err == nil && !cfg.DryRun; bootstrapped && !upgrading && needsBump(l) {
		if err := bumpRevision(ctx, e, l, result.Master); err != nil {
			return err
		}
		result, err = bootstrap.RunWith(ctx, cfg, request, converge.Wanted{}) // waits until this master serves again
	}
	if err != nil {
		return etcdadmin.Explain(err)
	}
	if asJSON(c) {
		return writeJSON(e.stdout, result)
	}
	printBootstrap(e, result)
	return nil
}

// bootstrapConfig reads the flags. ignore names preflight checks whose errors are ignored.
func bootstrapConfig(c *cli.Context, e *env, l layout.Layout, ignore ...string) (converge.Config, func(), error) {
	self, err := hactlBinary()
	if err != nil {
		return converge.Config{}, nil, err
	}
	podmaster := cmp.Or(c.String("podmaster"), filepath.Join(filepath.Dir(self), "podmaster"))
	logger, err := loggerOf(c, e)
	if err != nil {
		return converge.Config{}, nil, err
	}
	units, err := systemd.New(systemd.Config{})
	if err != nil {
		return converge.Config{}, nil, err
	}
	ignore = append(ignore, c.StringSlice("ignore-preflight")...)
	if err := preflight.CheckIgnore(ignore); err != nil {
		return converge.Config{}, nil, exitcode.Errorf(exitcode.Usage, "--ignore-preflight: %w", err).WithHint("hactl preflight --help")
	}
	file := c.String("config")
	if file != "" {
		if file, err = filepath.Abs(file); err != nil {
			return converge.Config{}, nil, err
		}
	}
	var node converge.Node
	if systemdRuns(l) {
		node = worker.OnMaster{Layout: l, Hactl: self, Host: units, Prove: netcheck.Run, Journaled: killAt(e)}
	}
	return converge.Config{
		File: file, Layout: l, Name: c.String("name"),
		AllowEven: c.Bool("allow-even"), DryRun: c.Bool("dry-run"), Offline: !systemdRuns(l),
		Hactl: self, Podmaster: podmaster, Host: units, Node: node,
		Checks: &converge.Checks{Ignore: ignore},
		Report: func(ctx context.Context, cluster *config.Cluster) (*status.Report, error) {
			return api.ClusterReport(ctx, cluster, l)
		},
		Journaled: killAt(e),
		Progress:  e.stderr,
		Logger:    logger,
	}, units.Close, nil
}

// killAt kills this program at the journal entry that HACTL_TEST_KILL_AT names, such as
// "intent:begun", so that tests can interrupt a command at each of its steps.
func killAt(e *env) func(step, state string) {
	at := e.getenv("HACTL_TEST_KILL_AT")
	return func(step, state string) {
		if step+":"+state == at {
			fmt.Fprintln(e.stderr, "killed at", at)
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
			select {} // the signal may arrive only after Kill has returned
		}
	}
}

// hactlBinary is the path of this binary, as unit files will name it.
func hactlBinary() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find hactl's own binary: %w", err)
	}
	if real, err := filepath.EvalSymlinks(self); err == nil {
		self = real
	}
	return strings.TrimSuffix(self, " (deleted)"), nil
}

func printBootstrap(e *env, r *converge.Result) {
	if r.DryRun {
		fmt.Fprintln(e.stderr, "dry run: nothing was changed")
		return
	}
	if len(r.Starting) > 0 { // the status would be "degraded", although nothing is wrong
		fmt.Fprintf(e.stdout, "%s serves; still starting: %s\n", r.Cluster, strings.Join(r.Starting, ", "))
	} else if r.Report != nil {
		_ = status.Render(e.stdout, r.Report, status.FormatTable) // the command has succeeded, even if its terminal is gone
	}
	if r.Spare {
		fmt.Fprintf(e.stderr, "\n%s is a spare of cluster %s, ready to replace a master that is lost. Try:\n  hactl status\n", r.Master, r.Cluster)
		return
	}
	fmt.Fprintf(e.stderr, "\n%s is a master of cluster %s. Try:\n  export KUBECONFIG=%s\n  hactl status\n", r.Master, r.Cluster, r.Kubeconfig)
}

// needsBump reports whether etcd's revision has gone back, or raising it was interrupted.
func needsBump(l layout.Layout) bool { return etcddata.Rewound(l.State()) || recovery.BumpBegun(l) }
