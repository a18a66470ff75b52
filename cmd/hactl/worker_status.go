package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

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
func workerStatus(ctx context.Context, e *env, o statusOptions) error {
	r, err := worker.Read(o.layout)
	if err != nil {
		return exitcode.Errorf(exitcode.Failed, "this machine is a worker: %w", err).WithHint("run it as root")
	}
	units, err := systemd.New(systemd.Config{})
	if err != nil {
		return err
	}
	defer units.Close()
	show := func(s *worker.Status) error { return printWorkerStatus(e, o, s) }
	if o.watch {
		return worker.Watch(ctx, o.layout, r, units, o.every, show)
	}
	s := worker.Check(ctx, o.layout, r, units)
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := show(s); err != nil || s.Verdict == status.Healthy {
		return err
	}
	return &exitcode.Error{Code: exitcode.Unhealthy, Err: errQuiet{}}
}

func printWorkerStatus(e *env, o statusOptions, s *worker.Status) error {
	var b strings.Builder
	switch {
	case o.output == status.FormatJSON && o.watch:
		return json.NewEncoder(e.stdout).Encode(s)
	case o.output == status.FormatJSON:
		return writeJSON(e.stdout, s)
	case o.output == status.FormatYAML:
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
