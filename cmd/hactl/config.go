package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply"
	"github.com/hactl/hactl/internal/desk/contexts"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/bootstrap"
)

func configCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "config",
		Usage: "write, show and check the cluster's configuration",
		Subcommands: []*cli.Command{
			configInitCommand(e),
			{
				Name:   "print-defaults",
				Usage:  "print a commented file with every field and its default",
				Before: noArguments,
				Action: func(c *cli.Context) error {
					_, err := e.stdout.Write(config.DefaultsYAML())
					return err
				},
			},
			{
				Name:      "validate",
				Usage:     "check the configuration and report all errors",
				ArgsUsage: "[FILE [DROP-IN…]]",
				Description: "Without FILE: the machine's /etc/hactl/cluster.yaml with its drop-ins, or else ./cluster.yaml. Exit code 2 if it is not valid.\n" +
					"It reads your add-ons, and looks for the masters' files; hactl apply --dry-run also checks what those contain.\n" +
					"Errors and warnings go to stderr; with -o json they go to stdout (docs/reference/config.md describes the format).",
				Flags: []cli.Flag{rootFlag(), jsonFlag("text"), &cli.StringFlag{Name: "config", Aliases: []string{"f"}, TakesFile: true,
					Usage: "the `FILE`, with the drop-ins in FILE.d, as other commands take it"}},
				Action: func(c *cli.Context) error { return configValidate(c, e) },
			},
			configMigrateCommand(e),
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
					"CFG is the directory with kube-bench's own rules. docs/reference/cis.md lists the results by id.",
				Flags:  []cli.Flag{rootFlag()},
				Before: noArguments,
				Action: func(c *cli.Context) error { return configCIS(c, e) },
			},
			{
				Name:   "show",
				Usage:  "on a master: print the effective configuration: the file, its drop-ins and the defaults",
				Flags:  []cli.Flag{rootFlag()},
				Before: noArguments,
				Action: func(c *cli.Context) error {
					cluster, err := config.Load(layoutOf(c))
					if err != nil {
						return err
					}
					warnOfFields(e, config.Misread(layoutOf(c)))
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

func configValidate(c *cli.Context, e *env) error {
	l, files := layoutOf(c), c.Args().Slice()
	file := c.String("config")
	if file == "" && len(files) == 0 && l.Root == "" && !ondisk.Exists(e.machine.ConfigFile()) && ondisk.Exists("cluster.yaml") {
		file = "cluster.yaml" // as for hactl apply
	}
	if file != "" || c.IsSet("config") {
		files = slices.Concat([]string{file}, contexts.Context{File: file}.DropIns(), files)
	}
	member := etcddata.MayHaveIntent(l.State())
	v, err := bootstrap.Validate(bootstrap.ValidateOptions{Layout: l, Files: files, Member: member})
	if err != nil {
		return err
	}
	if v.Cluster != nil && len(files) > 0 {
		faults := apply.CheckAddons(v.Cluster, filepath.Dir(v.File))
		warnings := apply.AddonWarnings(v.Cluster, filepath.Dir(v.File))
		config.Locate(slices.Concat(faults, warnings), l, files...)
		if _, err := master.CopyNamed(v.Cluster, filepath.Dir(v.File)); err != nil { // a clone may lack the secrets, so this only warns
			warnings = append(warnings, &config.FieldError{Err: fmt.Errorf("hactl apply could not copy a file from here: %w", err)})
		}
		v.Warnings = append(v.Warnings, warnings...)
		if member { // its copy of the file needs no manifests beside it
			v.Warnings = append(v.Warnings, faults...)
		} else {
			v.Faults = append(v.Faults, faults...)
		}
	}
	if asJSON(c) {
		if err := writeJSON(e.stdout, v.Report()); err != nil {
			return err
		}
	}
	switch {
	case len(v.Faults) > 0 && asJSON(c):
		return exitcode.Errorf(exitcode.Usage, "%s is not valid", v.File)
	case len(v.Faults) > 0:
		lines := make([]string, len(v.Faults))
		for i, f := range v.Faults {
			lines[i] = "  " + strings.ReplaceAll(f.Error(), "\n", "\n    ")
		}
		return exitcode.Errorf(exitcode.Usage, "%s is not valid:\n%s", v.File, strings.Join(lines, "\n")).
			WithHint("%s", cmp.Or(exitcode.HintOf(v.Faults[0]), "hactl config print-defaults shows every field"))
	}
	warnOfFields(e, v.Warnings)
	if !asJSON(c) {
		fmt.Fprintf(e.stdout, "%s is valid: cluster %s, %s\n", v.File, v.Cluster.Name, mastersInWords(v.Cluster))
	}
	return nil
}

func warnOfFields(e *env, warnings []*config.FieldError) {
	for _, w := range warnings {
		fmt.Fprintf(e.stderr, "warning: %s\n", plain.Text(w.Error()))
	}
}

func mastersInWords(c *config.Cluster) string {
	if c.Discovery != nil {
		return fmt.Sprintf("%d masters by discovery", c.Discovery.Expect)
	}
	names := c.MasterNames()
	if len(names) == 1 {
		return "1 master: " + names[0]
	}
	return fmt.Sprintf("%d masters: %s", len(names), strings.Join(names, ", "))
}
