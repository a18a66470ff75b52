package bootstrap

import (
	"context"

	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/ops/steps"
)

// The commands in this file are for a machine that was given the cluster's keys, and so meets no other.

// Rejoin makes this machine a new member of the running cluster. The data of its previous member, if any, is
// not started but moved aside.
func Rejoin(ctx context.Context, cfg converge.Config) (*converge.Result, error) {
	r := &run{membership.New(cfg, membership.Request{}, converge.Wanted{}.AsRepair())}
	if err := r.Identify(); err != nil {
		return nil, err
	}
	return r.runSteps(ctx, r.steps(r.startOver, steps.Skip, r.Rejoin))
}

// startOver is the step preflight, whatever this machine's member was before.
func (r *run) startOver(ctx context.Context) (string, error) {
	own, err := local.ReadState(r.Layout, r.Cluster)
	if err != nil {
		return "", err
	}
	r.StartOver(own.CA)
	return r.checkMachine(ctx)
}

// Install installs the configuration, the certificates, the binaries and the unit files on a machine on which none of these
// units runs, as for an adoption. It neither enables nor starts them.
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
	if err := r.RunSteps(ctx, append(first, converge.Installed()(r.Master)...)); err != nil {
		return err
	}
	r.Journal.Restart, r.Journal.InPlace = nil, nil
	return r.Journal.Finish()
}
