package main

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

func etcdCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "etcd",
		Usage: "run, list and change the etcd members",
		Subcommands: []*cli.Command{
			etcdRunCommand(e),
			etcdMemberCommand(e),
			etcdSnapshotCommand(e),
			etcdDefragCommand(e),
			etcdMoveLeaderCommand(e),
			etcdAlarmCommand(e),
			etcdUsageCommand(e),
			etcdEnvCommand(e),
		},
	}
}

func etcdRunCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "run",
		Usage: "run this master's etcd member (the unit hactl-etcd runs this)",
		Description: "Runs until SIGTERM, then hands over leadership and stops. A machine without data starts only with a\n" +
			"one-time permission, which bootstrap, join and dev write. A machine that has lost its data does not start\n" +
			"again as the same member (exit code 3).",
		Flags:  slices.Concat([]cli.Flag{rootFlag(), masterNameFlag()}, etcdTLSFlags(), logFlags()),
		Action: func(c *cli.Context) error { return etcdRun(c, e) },
	}
}

func etcdRun(c *cli.Context, e *env) error {
	if c.Args().Present() {
		return exitcode.Errorf(exitcode.Usage, "unexpected argument %q", c.Args().First()).WithHint("%s --help", c.Command.HelpName)
	}
	log, err := loggerOf(c, e)
	if err != nil {
		return err
	}
	cluster, cfg, err := etcdMaster(c)
	if err != nil {
		return err
	}
	if err := takeEtcdTLS(c, &cfg); err != nil {
		return err
	}
	underSystemd := e.getenv("INVOCATION_ID") != ""
	if underSystemd {
		if err := startAgainWith(untoldTLS(c, &cfg)); err != nil {
			log.Warn("the process list will not show the TLS files", "err", err)
		}
	}
	l := layoutOf(c)
	cfg.Logger = log
	cfg.Generations = func(ctx context.Context) []etcddata.ReportedGeneration {
		return api.Generations(ctx, cluster, l, cfg.Name)
	}
	cfg.Histories = func(ctx context.Context, own etcddata.History) []etcddata.History {
		return api.Histories(ctx, cluster, l, cfg.Name, own)
	}
	return etcdcluster.RunUnit(c.Context, cfg, underSystemd)
}

// etcdMaster reads the configuration and finds the master that --name means.
func etcdMaster(c *cli.Context) (*config.Cluster, etcdconf.Config, error) {
	l := layoutOf(c)
	cluster, err := config.Load(l)
	if err != nil {
		return nil, etcdconf.Config{}, err
	}
	name := c.String("name")
	if name == "" {
		return nil, etcdconf.Config{}, exitcode.Errorf(exitcode.Usage, "--name is missing").
			WithHint("%s --name NAME, one of %s", c.Command.HelpName, etcdMasterNames(cluster))
	}
	cfg, err := etcdconf.FromConfig(cluster, l, name)
	if err != nil {
		return nil, etcdconf.Config{}, exitcode.Errorf(exitcode.Usage, "%w", err).
			WithHint("--name is one of %s", etcdMasterNames(cluster))
	}
	return cluster, cfg, nil
}

func etcdMasterNames(c *config.Cluster) string {
	return strings.Join(c.MasterNames(), ", ")
}
