package main

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/addons/monitoring"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master/access"
)

func renderMonitoringCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "render-monitoring",
		Usage: "print the Prometheus and Grafana configuration to monitor this cluster",
		Description: "Prints a Prometheus configuration, alerts and a Grafana dashboard, each after a line with its name. With --dir, on a\n" +
			"master as root, it writes them into the directory, with a new client certificate that is valid for a year and can only\n" +
			"read: metrics, health and the dashboard. Then copy the directory to another machine, and there:\n" +
			"    prometheus --config.file=DIR/prometheus.yml\n" +
			"docs/monitoring.md lists the alerts, and says how to add this to an existing Prometheus.",
		Flags: []cli.Flag{
			rootFlag(),
			envFile("dir", "write the files, and a certificate, into `DIR`"),
		},
		Before: noArguments,
		Action: func(c *cli.Context) error { return renderMonitoring(c, e) },
	}
}

func renderMonitoring(c *cli.Context, e *env) error {
	l := layoutOf(c)
	cluster, err := config.Load(l)
	if err != nil {
		return err
	}
	dir := c.String("dir")
	if dir == "" {
		files, err := monitoring.Files(cluster)
		if err != nil {
			return err
		}
		for i, f := range files {
			if i > 0 {
				fmt.Fprintln(e.stdout)
			}
			fmt.Fprintf(e.stdout, "# %s\n%s", f.Name, f.Text)
		}
		return nil
	}
	if err := access.WriteMonitoring(dir, l, cluster, e.stderr); err != nil {
		return err
	}
	fmt.Fprintf(e.stderr, "written to %s, with a new key: Prometheus' user must be able to read %s, and nobody else\n", dir, monitoring.KeyFile)
	return nil
}
