package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/units/systemd"
)

func configCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "config",
		Usage: "show and check the cluster's configuration",
		Subcommands: []*cli.Command{
			{
				Name:  "print-defaults",
				Usage: "print a commented file with every field and its default",
				Action: func(c *cli.Context) error {
					if err := noArguments(c); err != nil {
						return err
					}
					_, err := e.stdout.Write(config.DefaultsYAML())
					return err
				},
			},
			{
				Name:      "validate",
				Usage:     "check the configuration and report all errors",
				ArgsUsage: "[FILE [DROP-IN…]]",
				Description: "Without FILE: the machine's /etc/hactl/cluster.yaml with its drop-ins. Exit code 2 if it is not valid.\n" +
					"Faults and warnings go to stderr; with -o json they go to stdout (docs/config.md describes the format).",
				Flags:  []cli.Flag{rootFlag(), jsonFlag("text")},
				Action: func(c *cli.Context) error { return configValidate(c, e) },
			},
			configFetchCommand(e),
			configImportCommand(e),
			renderUnitsCommand(e),
			renderMonitoringCommand(e),
			{
				Name:  "cis",
				Usage: "print a configuration that tells kube-bench where this master's processes and files are",
				Description: "kube-bench checks a master against the CIS Kubernetes benchmark. On a master, as root:\n" +
					"    hactl config cis > /root/hactl-cis.yaml\n" +
					"    kube-bench run --config /root/hactl-cis.yaml --config-dir CFG --benchmark cis-1.12 --targets master,etcd,controlplane\n" +
					"CFG is the directory with kube-bench's own rules. docs/cis.md lists the results by id.",
				Flags:  []cli.Flag{rootFlag()},
				Action: func(c *cli.Context) error { return configCIS(c, e) },
			},
			{
				Name:  "show",
				Usage: "print the effective configuration: the file, its drop-ins and the defaults",
				Flags: []cli.Flag{rootFlag()},
				Action: func(c *cli.Context) error {
					if err := noArguments(c); err != nil {
						return err
					}
					cluster, err := config.Load(layoutOf(c))
					if err != nil {
						return err
					}
					data, err := config.Marshal(cluster)
					if err != nil {
						return err
					}
					_, err = e.stdout.Write(data)
					return err
				},
			},
		},
	}
}

func configCIS(c *cli.Context, e *env) error {
	if err := noArguments(c); err != nil {
		return err
	}
	l := layoutOf(c)
	cluster, err := config.Load(l)
	if err != nil {
		return err
	}
	text, err := kube.Bench(l, cluster)
	if err != nil {
		return err
	}
	_, err = e.stdout.Write(text)
	return err
}

// noArguments refuses arguments for a command that takes none.
func noArguments(c *cli.Context) error {
	if c.Args().Present() {
		return exitcode.Errorf(exitcode.Usage, "%s takes no arguments, but got %q", c.Command.FullName(), c.Args().First()).
			WithHint("%s --help", c.Command.HelpName)
	}
	return nil
}

// validateReport is `config validate -o json`: a contract, see docs/config.md.
type validateReport struct {
	Valid    bool          `json:"valid"`
	Faults   []configFault `json:"faults"`
	Warnings []configFault `json:"warnings"`
}

type configFault struct {
	Path    string `json:"path"`
	Value   string `json:"value"`
	At      string `json:"at"`
	Problem string `json:"problem"`
}

func configFaults(faults []*config.FieldError) []configFault {
	all := []configFault{}
	for _, f := range faults {
		all = append(all, configFault{f.Path, f.Value, f.At, f.Err.Error()})
	}
	return all
}

func configValidate(c *cli.Context, e *env) error {
	asJSON, err := wantsJSON(c, "text")
	if err != nil {
		return err
	}
	l := layoutOf(c)
	name := l.ConfigFile()
	var cluster *config.Cluster
	if c.Args().Present() {
		name = c.Args().First()
		cluster, err = config.LoadFiles(name, c.Args().Tail()...)
	} else {
		cluster, err = config.Load(l)
	}
	faults := config.FieldErrors(err)
	if err != nil && len(faults) == 0 {
		return err // the file could not be read at all
	}
	var warnings []*config.FieldError
	if err == nil {
		warnings, faults = cluster.Warnings(), unusable(cluster)
		if isMember(l) {
			warnings = append(warnings, cluster.Misplaced()...)
		} else {
			faults = append(faults, cluster.Misplaced()...)
		}
	}
	valid := len(faults) == 0
	if !c.Args().Present() {
		warnings = append(warnings, config.Misnamed(l.ConfigDropIns())...)
	}
	if asJSON {
		if werr := writeJSON(e.stdout, validateReport{valid, configFaults(faults), configFaults(warnings)}); werr != nil {
			return werr
		}
	}
	if !valid {
		if asJSON {
			return exitcode.Errorf(exitcode.Usage, "%s is not valid", name)
		}
		lines := make([]string, len(faults))
		for i, f := range faults {
			lines[i] = "  " + f.Error()
		}
		return exitcode.Errorf(exitcode.Usage, "%s is not valid:\n%s", name, strings.Join(lines, "\n")).
			WithHint("hactl config print-defaults shows every field")
	}
	for _, w := range warnings {
		fmt.Fprintf(e.stderr, "warning: %s\n", w)
	}
	if !asJSON {
		fmt.Fprintf(e.stdout, "%s is valid: cluster %s, %s\n", name, cluster.Name, mastersInWords(cluster))
	}
	return nil
}

// unusable lists what keeps a valid configuration from running, as far as that can be seen without
// the machines.
func unusable(cluster *config.Cluster) []*config.FieldError {
	faults := cluster.Unusable()
	if len(faults) > 0 || len(cluster.Masters) == 0 {
		return faults
	}
	programs := master.Programs{Hactl: "/usr/bin/hactl", Podmaster: "/usr/bin/podmaster", KubeBin: cluster.Kubernetes.BinDir}
	if _, err := bootstrap.RenderUnits(cluster, cluster.Masters[0].Name, layout.Layout{}, programs, systemd.Options{}); err != nil {
		return []*config.FieldError{{Err: err}}
	}
	return nil
}

// isMember reports whether this machine is a master, or may be one whose state only root can read.
func isMember(l layout.Layout) bool {
	_, err := os.Stat(etcddata.IntentFile(l.State()))
	return !errors.Is(err, fs.ErrNotExist)
}

func mastersInWords(c *config.Cluster) string {
	if c.Discovery != nil {
		return fmt.Sprintf("%d masters by discovery", c.Discovery.Expect)
	}
	names := make([]string, len(c.Masters))
	for i, m := range c.Masters {
		names[i] = m.Name
	}
	if len(names) == 1 {
		return "1 master: " + names[0]
	}
	return fmt.Sprintf("%d masters: %s", len(names), strings.Join(names, ", "))
}
