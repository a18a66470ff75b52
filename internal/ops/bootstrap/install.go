package bootstrap

import (
	"context"

	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Install writes the configuration, the certificates, the binaries and the unit files, as for an adoption. The machine
// must have the cluster's keys, and none of the units may be running. Install neither enables nor starts the units.
func Install(ctx context.Context, cfg converge.Config) error {
	r := &run{membership.New(cfg, membership.Request{}, converge.Wanted{})}
	if err := r.Identify(); err != nil {
		return err
	}
	if err := r.begin(); err != nil {
		return err
	}
	defer r.Close()
	first := []steps.Step{{Name: journal.StepPreflight, Do: r.preflight}, {Name: journal.StepConfig, Do: r.InstallConfig}}
	if err := r.RunSteps(ctx, append(first, converge.Installed(r.Master)...)); err != nil {
		return err
	}
	r.Journal.Restart, r.Journal.InPlace = nil, nil
	return r.Journal.Finish()
}
