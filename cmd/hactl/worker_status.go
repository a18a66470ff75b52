package main

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units/systemd"
)

// mastersOnly refuses a command on a worker, where all masters would seem broken.
func mastersOnly(l layout.Layout, hint string) error {
	if !worker.IsOnlyWorker(l) {
		return nil
	}
	return exitcode.Errorf(exitcode.Usage, "this machine is a worker, which cannot ask the masters' agents or etcd").WithHint("%s", hint)
}

// workerStatus is hactl status on a worker.
func workerStatus(c *cli.Context, e *env) error {
	l := layoutOf(c)
	r, err := worker.Read(l)
	if err != nil {
		return exitcode.Errorf(exitcode.Failed, "this machine is a worker: %w", err).WithHint("run it as root")
	}
	units, err := systemd.New(systemd.Config{})
	if err != nil {
		return err
	}
	defer units.Close()
	show := func(s *worker.Status) error { return printWorkerStatus(c, e, s) }
	if c.Bool("watch") {
		return worker.Watch(c.Context, l, r, units, c.Duration("every"), show)
	}
	s := worker.Check(c.Context, l, r, units)
	if err := c.Err(); err != nil {
		return err
	}
	if err := show(s); err != nil || s.Verdict == status.Healthy {
		return err
	}
	return errUnhealthy
}

func printWorkerStatus(c *cli.Context, e *env, s *worker.Status) error {
	var b strings.Builder
	switch output := c.String("output"); {
	case output == status.FormatJSON && c.Bool("watch"):
		return json.NewEncoder(e.stdout).Encode(s)
	case output == status.FormatJSON:
		return writeJSON(e.stdout, s)
	case output == status.FormatYAML:
		text, err := yaml.Marshal(s)
		if err != nil {
			return err
		}
		fmt.Fprintf(&b, "---\n%s", text)
	default:
		fmt.Fprintf(&b, "worker %s of cluster %s is %s\n", plain.Text(s.Node), plain.Text(s.Cluster), s.Verdict)
		for _, r := range s.Reasons {
			fmt.Fprintf(&b, "  %s\n    try: %s\n", plain.Text(r.Text), r.Hint)
		}
		b.WriteString("For the control plane, run hactl status on a master.\n")
	}
	_, err := fmt.Fprint(e.stdout, b.String())
	return err
}
