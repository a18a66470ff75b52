package main

import (
	"os"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/lenient"
	"github.com/hactl/hactl/internal/config/importer"
	"github.com/hactl/hactl/internal/kube"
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
			return importFiles(e, c.Args().Slice(), (*importer.Importer).Add)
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
				return importFiles(e, c.Args().Slice(), (*importer.Importer).AddKubeadm)
			},
		}},
	}
}

func importFiles(e *env, files []string, read func(i *importer.Importer, file string, data []byte) error) error {
	var i importer.Importer
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return exitcode.Errorf(exitcode.Usage, "%w", err)
		}
		if err := read(&i, file, []byte(lenient.Text(data))); err != nil {
			return err
		}
	}
	if err := i.Print(e.stdout, e.stderr); err != nil {
		return err
	}
	warnOfFields(e, kube.Hazards(i.Cluster()))
	return nil
}
