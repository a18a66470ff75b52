package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/monitoring"
)

func renderMonitoringCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "render-monitoring",
		Usage: "print the Prometheus and Grafana configuration to monitor this cluster",
		Description: "Prints a Prometheus configuration, alerts and a Grafana dashboard, each after a line with its name. With --dir, on a\n" +
			"master as root, it writes them into the folder, with a new client certificate that is valid for a year and can only\n" +
			"read: metrics, health and the dashboard. Then copy the folder to another machine, and there:\n" +
			"    prometheus --config.file=DIR/prometheus.yml\n" +
			"docs/monitoring.md lists the alerts, and says how to add this to an existing Prometheus.",
		Flags: []cli.Flag{
			rootFlag(),
			&cli.StringFlag{Name: "dir", EnvVars: []string{"HACTL_DIR"}, TakesFile: true, Usage: "write the files, and a certificate, into `FOLDER`"},
		},
		Action: func(c *cli.Context) error { return renderMonitoring(c, e) },
	}
}

func renderMonitoring(c *cli.Context, e *env) error {
	if err := noArguments(c); err != nil {
		return err
	}
	l := layoutOf(c)
	cluster, err := config.Load(l)
	if err != nil {
		return err
	}
	files, err := monitoring.Files(cluster)
	if err != nil {
		return err
	}
	dir := c.String("dir")
	if dir == "" {
		for i, f := range files {
			if i > 0 {
				fmt.Fprintln(e.stdout)
			}
			fmt.Fprintf(e.stdout, "# %s\n%s", f.Name, f.Text)
		}
		return nil
	}
	keys, err := readerFiles(l, cluster)
	if err != nil {
		return pki.WithHint(err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, f := range append(keys, files...) {
		if f.Name == monitoring.ConfigFile { // the only name that others use, too
			kept, err := atomicfile.KeepIfOther(filepath.Join(dir, f.Name), f.Text)
			if err != nil {
				return err
			}
			if kept != "" {
				fmt.Fprintf(e.stderr, "the previous %s is kept as %s\n", f.Name, kept)
			}
		}
		perm := os.FileMode(0o644)
		if f.Name == monitoring.KeyFile {
			perm = 0o600
		}
		if err := atomicfile.Write(filepath.Join(dir, f.Name), f.Text, perm); err != nil {
			return err
		}
	}
	fmt.Fprintf(e.stderr, "written to %s, with a new key: Prometheus' user must be able to read %s, and nobody else\n", dir, monitoring.KeyFile)
	return nil
}

// readerFiles are a new key and certificate with which Prometheus may read the agents' metrics, and
// the CA by which it trusts the agents.
func readerFiles(l layout.Layout, cluster *config.Cluster) ([]monitoring.File, error) {
	cert, key, ca, err := newReader(l, cluster, "prometheus")
	if err != nil {
		return nil, err
	}
	return []monitoring.File{{Name: monitoring.KeyFile, Text: key}, {Name: monitoring.CertFile, Text: cert}, {Name: monitoring.CAFile, Text: ca}}, nil
}

// newReader issues a client certificate that may only read the agents' metrics and dashboard. ca is
// the one that issued the agents' own certificates.
func newReader(l layout.Layout, cluster *config.Cluster, name string) (cert, key, ca []byte, err error) {
	store, err := pki.New(pki.Config{Dir: l.PKI(), Cluster: cluster.Name})
	if err != nil {
		return nil, nil, nil, err
	}
	if cert, key, err = store.IssueReader(name); err != nil {
		return nil, nil, nil, err
	}
	ca, err = os.ReadFile(filepath.Join(l.PKI(), "etcd", "ca.crt"))
	return cert, key, ca, err
}
