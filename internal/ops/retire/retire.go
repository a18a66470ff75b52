package retire

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/worker"
)

const defaultTimeout = 10 * time.Minute

// Options are the inputs of Leave and Reset.
type Options struct {
	Layout  layout.Layout
	DryRun  bool
	Drain   bool          // first evict the node's pods
	Timeout time.Duration // for each role; not positive: ten minutes

	// Confirm asks the user. It is not called in a dry run.
	Confirm steps.Confirm
	// Force reports whether Reset may wipe a voter. It is only called for a master.
	Force func() bool
	// Node and Master return the configuration of a role, and a function that releases it. Each is
	// only called if the role is acted on.
	Node   func() (worker.Config, func(), error)
	Master func() (converge.Config, func(), error)
}

// Result has at most one of its fields set, and none if the user declined.
type Result struct {
	Worker *worker.Result // the machine was only a worker
	Master *converge.Result
}

type (
	nodeStep   func(context.Context, worker.Config) (*worker.Result, error)
	masterStep func(context.Context, converge.Config) (*converge.Result, error)
)

// Leave removes this machine from its cluster. It asks once.
func Leave(ctx context.Context, o Options) (Result, error) {
	here, err := worker.Here(o.Layout)
	if err != nil {
		return Result{}, err
	}
	if here != nil {
		if err := o.checkMaster(ctx, here, LeaveMaster); err != nil {
			return Result{}, err
		}
		r, err := o.onNode(ctx, here, worker.Leave, "Remove this machine from its cluster? Its pods are stopped, and its node is deleted.")
		if err != nil || r == nil || !here.Master {
			return Result{Worker: r}, err
		}
		o.Confirm = nil
	}
	return o.onMaster(ctx, LeaveMaster)
}

// Reset wipes this machine. It asks for each role.
func Reset(ctx context.Context, o Options) (Result, error) {
	reset := func(ctx context.Context, cfg converge.Config) (*converge.Result, error) {
		return ResetMaster(ctx, cfg, o.Force())
	}
	here, err := worker.Here(o.Layout)
	if err != nil {
		return Result{}, err
	}
	if here != nil {
		question := fmt.Sprintf("Take node %s out of cluster %s, and wipe what its pods have on this machine?", here.Node, here.Cluster)
		if yes, err := o.ask(here, question); err != nil || !yes {
			return Result{}, err
		}
		if err := o.checkMaster(ctx, here, reset); err != nil {
			return Result{}, err
		}
		if r, err := o.onNode(ctx, here, worker.Reset, ""); err != nil || !here.Master {
			return Result{Worker: r}, err
		}
	}
	return o.onMaster(ctx, reset)
}

// ask reports whether the user agrees. A dry run and an empty question need no consent.
func (o Options) ask(node *worker.Record, question string) (bool, error) {
	if o.DryRun || question == "" {
		return true, nil
	}
	return o.Confirm(strings.TrimSpace(volumeWarning(o.Layout, node) + " " + question))
}

// checkMaster returns the error with which do would refuse, if the node is also a master.
func (o Options) checkMaster(ctx context.Context, node *worker.Record, do masterStep) error {
	if !node.Master {
		return nil
	}
	_, err := o.onMaster(ctx, func(ctx context.Context, cfg converge.Config) (*converge.Result, error) {
		cfg.DryRun, cfg.Progress, cfg.Confirm = true, io.Discard, nil
		return do(ctx, cfg)
	})
	return err
}

// onNode asks the question and calls do. The result is nil if the user declines.
func (o Options) onNode(ctx context.Context, node *worker.Record, do nodeStep, question string) (*worker.Result, error) {
	cfg, release, err := o.Node()
	if err != nil {
		return nil, err
	}
	defer release()
	if yes, err := o.ask(node, question); err != nil || !yes {
		return nil, err
	}
	if warning := volumeWarning(o.Layout, node); warning != "" { // with --yes, nobody has seen the question
		fmt.Fprintln(cfg.Progress, "warning:", warning)
	}
	cfg.DryRun, cfg.Drain = o.DryRun, o.Drain
	ctx, cancel := o.withTimeout(ctx)
	defer cancel()
	return do(ctx, cfg)
}

func (o Options) onMaster(ctx context.Context, do masterStep) (Result, error) {
	cfg, release, err := o.Master()
	if err != nil {
		return Result{}, err
	}
	defer release()
	cfg.DryRun, cfg.Confirm = o.DryRun, o.Confirm
	ctx, cancel := o.withTimeout(ctx)
	defer cancel()
	r, err := do(ctx, cfg)
	return Result{Master: r}, o.Layout.RootHints(etcdadmin.Explain(err))
}

func (o Options) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if o.Timeout <= 0 {
		return context.WithTimeout(ctx, defaultTimeout)
	}
	return context.WithTimeout(ctx, o.Timeout)
}
