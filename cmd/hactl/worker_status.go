package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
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
	var last *worker.Status
	for {
		s := worker.Check(ctx, o.layout, r, units)
		if ctx.Err() == nil && (last == nil || !slices.Equal(last.Reasons, s.Reasons)) {
			if err := printWorkerStatus(e, o, s); err != nil {
				return err
			}
		}
		switch last = s; {
		case o.watch:
			if !sleep.For(ctx, o.every) {
				return nil //nolint:nilerr // users stop watching with Ctrl-C
			}
		case ctx.Err() == nil && s.Verdict != status.Healthy:
			return &exitcode.Error{Code: exitcode.Unhealthy, Err: errQuiet{}}
		default:
			return ctx.Err()
		}
	}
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
