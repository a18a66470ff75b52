package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/lenient"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/frontdoor"
	"github.com/hactl/hactl/internal/config/kubeadm"
)

func configImportCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:      "import",
		Usage:     "convert configurations of kubeadm, HAProxy and keepalived to hactl's",
		ArgsUsage: "FILE…",
		Description: "Prints a cluster.yaml that combines the FILEs, in any order. kubeadm's contains most settings, HAProxy's the masters\n" +
			"and the port that clients use, and keepalived's the address that they use. Settings that hactl has no field for, and\n" +
			"those still missing, are listed on stderr.\n\n" +
			"    hactl config import kubeadm.yaml /etc/haproxy/haproxy.cfg /etc/keepalived/keepalived.conf > /etc/hactl/cluster.yaml\n" +
			"    hactl config validate",
		Action: func(c *cli.Context) error {
			if !c.Args().Present() {
				return cli.ShowSubcommandHelp(c)
			}
			return importFiles(e, c.Args().Slice(), (*importer).any)
		},
		Subcommands: []*cli.Command{{
			Name:      "kubeadm",
			Usage:     "print the cluster.yaml that corresponds to kubeadm's FILE",
			ArgsUsage: "FILE",
			Description: "Reads InitConfiguration, ClusterConfiguration and JoinConfiguration, of any version, in one FILE, or the output of\n" +
				"kubectl -n kube-system get configmap kubeadm-config -o yaml. Settings that hactl has no field for, and those still\n" +
				"missing, are listed on stderr.\n\n" +
				"    hactl config import kubeadm kubeadm.yaml > /etc/hactl/cluster.yaml\n" +
				"    hactl config validate",
			Action: func(c *cli.Context) error {
				if c.NArg() != 1 {
					return exitcode.Errorf(exitcode.Usage, "want one kubeadm configuration file").WithHint("hactl config import kubeadm FILE > cluster.yaml")
				}
				return importFiles(e, c.Args().Slice(), (*importer).kubeadm)
			},
		}},
	}
}

// importer combines files of other tools that describe one cluster.
type importer struct {
	cluster *config.Cluster // from kubeadm's file; nil: none
	doors   []*frontdoor.Door
	left    []string // settings that cannot be converted
	notes   []string
}

func importFiles(e *env, files []string, take func(i *importer, file string, data []byte) error) error {
	i := &importer{}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return exitcode.Errorf(exitcode.Usage, "%w", err)
		}
		if err := take(i, file, []byte(lenient.Text(data))); err != nil {
			return err
		}
	}
	return i.print(e)
}

func (i *importer) kubeadm(file string, data []byte) error {
	if i.cluster != nil {
		return exitcode.Errorf(exitcode.Usage, "%s is a second kubeadm configuration", file).WithHint("put them into one file, with a line --- between them")
	}
	r, err := kubeadm.Import(data)
	if err != nil {
		return exitcode.Errorf(exitcode.Usage, "%s: %w", file, err)
	}
	i.cluster, i.left, i.notes = r.Cluster, append(i.left, r.Left...), r.Notes
	return nil
}

// any reads a file of any of these tools.
func (i *importer) any(file string, data []byte) error {
	if bytes.Contains(data, []byte("kubeadm.k8s.io/")) {
		return i.kubeadm(file, data)
	}
	d, err := frontdoor.Read(data)
	switch {
	case errors.Is(err, frontdoor.ErrUnknown):
		return exitcode.Errorf(exitcode.Usage, "%s: not a configuration of kubeadm, HAProxy or keepalived: %w", file, err)
	case err != nil:
		return exitcode.Errorf(exitcode.Usage, "%s: %w", file, err)
	}
	i.doors = append(i.doors, d)
	for _, line := range d.Ignored {
		i.left = append(i.left, file+": "+line)
	}
	return nil
}

// print writes the cluster to stdout, and notes for the user to stderr.
func (i *importer) print(e *env) error {
	if i.cluster == nil {
		i.cluster = config.Default()
		i.cluster.Name = "kubernetes" // kubeadm's default
	}
	for _, d := range i.doors {
		d.ApplyTo(i.cluster)
	}
	text, err := config.Brief(i.cluster)
	if err != nil {
		return err
	}
	if _, err := e.stdout.Write(text); err != nil {
		return err
	}
	for _, what := range i.left {
		fmt.Fprintf(e.stderr, "left out: %s\n", plain.Text(what))
	}
	for _, note := range i.notes {
		fmt.Fprintf(e.stderr, "note: %s\n", plain.Text(note))
	}
	for _, fault := range config.FieldErrors(i.cluster.Validate()) {
		if !strings.HasPrefix(fault.Path, "masters[") || fault.Value != "" { // a missing address comes next
			fmt.Fprintf(e.stderr, "not valid yet: %s\n", plain.Text(fault.Error()))
		}
	}
	if names := i.cluster.Unaddressed(); len(names) > 0 {
		fmt.Fprintf(e.stderr, "missing: the addresses of %s; add them, or remove these masters\n", strings.Join(names, ", "))
	}
	if i.cluster.FrontDoor.Virtual {
		fmt.Fprintf(e.stderr, "keepalived still moves %s between the masters: let it ask hactl's balancer which of them are ready (docs/lb.md)\n", i.cluster.FrontDoor.Host)
	}
	return nil
}
