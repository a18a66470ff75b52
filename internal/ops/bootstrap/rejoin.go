package bootstrap

import (
	"context"

	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/internal/ops/steps"
)

// Rejoin makes this machine a new member of the running cluster. The data of its previous member, if any, is
// not started but moved aside. The machine must have the cluster's keys already, so it needs no token and no rendezvous.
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
