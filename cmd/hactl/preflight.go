package main

import (
	"cmp"
	"fmt"
	"io"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/ops/preflight/probe"
	"github.com/hactl/hactl/internal/ops/worker"
)

// ignorePreflightFlag is for preflight and the commands that begin with it.
func ignorePreflightFlag() cli.Flag {
	return envList("ignore-preflight", "treat the errors of the check `NAME` (as printed, or all) as warnings; may be repeated")
}

func preflightCommand(e *env) *cli.Command {
	output := jsonFlag("table")
	output.Action = nil // --probe ignores it, whatever the environment says
	return &cli.Command{
		Name:  "preflight",
		Usage: "check whether this machine can become a master, and say how to fix every problem",
		Description: "Checks the machine and changes nothing; hactl bootstrap and hactl join begin with the same checks. It can be run on\n" +
			"a running master, whose own files and ports are not reported as problems. Most checks need root.\n" +
			"\n" +
			"Each check has a name that never changes (Root, Port-6443, DiskFsync, …; docs/reference/preflight.md lists them) and reports\n" +
			"errors, which keep bootstrap from starting, and warnings.\n" +
			"\n" +
			"Which master this is: --name, or the one with an address of this machine, or else with its host name.\n" +
			"On a worker, and with --worker, it runs the checks of hactl join --worker instead. With --config and --name, those\n" +
			"include the worker's address and what the cluster's add-ons need.\n" +
			"\n" +
			"Exit code 0: no errors (there may be warnings); 4: errors; 2: usage error.\n" +
			"\n" +
			"hactl preflight --ignore-preflight DiskFsync --ignore-preflight Port-6443",
		Flags: []cli.Flag{
			rootFlag(),
			&cli.StringFlag{
				Name: "config", Aliases: []string{"f"}, EnvVars: []string{"HACTL_CONFIG"}, TakesFile: true,
				Usage: "the cluster's configuration `FILE`, with its drop-ins in FILE.d and /etc/hactl/cluster.yaml.d; empty: /etc/hactl/cluster.yaml",
			},
			nameFlag(),
			envBool("worker", "check whether this machine can become a worker"),
			ignorePreflightFlag(),
			envBool("firewall", "check nothing; print the rules that open a master's ports in firewalld, nftables and ufw"),
			&cli.BoolFlag{Name: "probe", Hidden: true, Usage: "let hactl apply try ports from and to this machine"},
			output,
		},
		Before: noArguments,
		Action: func(c *cli.Context) error { return runPreflight(c, e) },
	}
}

func runPreflight(c *cli.Context, e *env) error {
	if c.Bool("probe") {
		return probe.Serve(c.Context, struct {
			io.ReadCloser
			io.Writer
		}{io.NopCloser(e.stdin), e.stdout})
	}
	err := checkOutput(c, "table")
	if err != nil {
		return err
	}
	ignore := c.StringSlice("ignore-preflight")
	if err := preflight.CheckIgnore(ignore); err != nil {
		return exitcode.Errorf(exitcode.Usage, "--ignore-preflight: %w", err).WithHint("hactl preflight --help")
	}
	cfg := preflight.Config{Name: c.String("name"), Layout: layoutOf(c)}
	cfg.Cluster, cfg.ClusterErr = loadCluster(c.String("config"), cfg.Layout)
	if c.Bool("firewall") {
		return printFirewall(e, cfg, asJSON(c))
	}
	var report *preflight.Report
	if checksWorker(c, cfg) {
		report, err = workerPreflight(c, cfg, ignore)
	} else {
		report = preflight.NewReport(preflight.Gather(c.Context, cfg), ignore)
		var node *preflight.Report
		switch on := (worker.OnMaster{Layout: cfg.Layout}); {
		case cfg.Cluster == nil || !cfg.Cluster.MastersAreNodes():
		case systemdRuns(cfg.Layout):
			node, err = on.Check(c.Context, cfg.Cluster, ignore)
		default:
			node, err = on.CheckFiles(cfg.Cluster, ignore)
		}
		report.Merge(node)
	}
	if err := cmp.Or(c.Err(), err); err != nil {
		return err // an interrupted check is not the machine's fault
	}
	if asJSON(c) {
		err = writeJSON(e.stdout, report)
	} else {
		err = report.Table(e.stdout)
	}
	if err != nil {
		return err
	}
	return report.Err()
}

// workerPreflight only uses a configuration that --config names: a worker's own file lacks the add-ons. One
// that cannot be read is only a warning, because a worker joins without it.
func workerPreflight(c *cli.Context, cfg preflight.Config, ignore []string) (*preflight.Report, error) {
	if c.String("config") == "" {
		cfg.Cluster, cfg.ClusterErr = nil, nil
	}
	report, err := worker.Preflight(c.Context, worker.Config{Layout: cfg.Layout, Name: cfg.Name, Ignore: ignore}, cfg.Cluster)
	if err == nil && cfg.ClusterErr != nil {
		report.Findings = append(report.Findings, preflight.Finding{
			Check: preflight.CheckConfig, Level: preflight.Warning, Problem: cfg.ClusterErr.Error(),
			Fix: "hactl config validate; until then, the add-ons' needs are not checked",
		})
	}
	return report, err
}

// printFirewall prints the rules for the masters of the configuration.
func printFirewall(e *env, cfg preflight.Config, asJSON bool) error {
	switch {
	case asJSON:
		return exitcode.Errorf(exitcode.Usage, "--firewall prints commands, not JSON").WithHint("hactl preflight --firewall")
	case cfg.ClusterErr != nil:
		return cfg.ClusterErr
	case len(cfg.Cluster.Masters) == 0:
		return exitcode.Errorf(exitcode.Usage, "the configuration names no masters whose ports could be opened").WithHint("masters: instead of discovery:")
	}
	_, err := fmt.Fprint(e.stdout, preflight.FirewallRules(cfg.Cluster))
	return err
}

// loadCluster reads the configuration as bootstrap would, or the machine's own if file is empty.
func loadCluster(file string, l layout.Layout) (*config.Cluster, error) {
	if file == "" {
		if _, err := config.Load(l); err != nil { // its hints are about this machine
			return nil, err
		}
		file = l.ConfigFile()
	}
	return local.LoadConfig(file, l)
}

// checksWorker reports whether the checks are a worker's: on request, or on a worker if no flag names a master.
func checksWorker(c *cli.Context, cfg preflight.Config) bool {
	if c.Bool("worker") {
		return true
	}
	return c.String("config")+cfg.Name == "" && worker.IsOnlyWorker(cfg.Layout)
}
