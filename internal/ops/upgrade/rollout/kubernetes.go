package rollout

import (
	"context"
	"fmt"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/ops/upgrade"
)

// Kubernetes is the Work for Kubernetes' programs.
type Kubernetes struct {
	Dir string // with the programs in use: kubernetes.binDir

	// Fetch puts the programs of a version into the folder where Dir keeps them. sums are
	// their SHA-256, by name; nil: unknown.
	Fetch func(ctx context.Context, version string, sums map[string]string) error
	// Ask returns an error if the programs in dir, of that version, reject this master's flags.
	Ask func(ctx context.Context, version, dir string) error
	// SetVersion writes the version into the configuration.
	SetVersion func(version string) error
	// Restart restarts the units that run the part's programs, and returns when they serve.
	Restart func(context.Context, upgrade.Record, upgrade.Part) error
	// Prove returns an error if the part does not work.
	Prove func(context.Context, upgrade.Record, upgrade.Part) error
}

// Gather implements Work. It also deletes programs that are older than both versions.
func (k Kubernetes) Gather(ctx context.Context, r upgrade.Record) error {
	if err := k.Fetch(ctx, r.From, nil); err != nil {
		return fmt.Errorf("keep the programs of %s: %w", r.From, err)
	}
	if err := k.Fetch(ctx, r.To, r.Sums); err != nil {
		return fmt.Errorf("get the programs of %s: %w", r.To, err)
	}
	if err := k.Ask(ctx, r.To, binaries.Kept(k.Dir, r.To)); err != nil {
		return err
	}
	oldest := r.From
	if r.Down() {
		oldest = r.To
	}
	return binaries.Forget(k.Dir, oldest)
}

// Begun implements Work.
func (k Kubernetes) Begun(r upgrade.Record, part upgrade.Part) bool {
	return binaries.Uses(k.Dir, r.To, namesOf(part)...)
}

// Change implements Work.
func (k Kubernetes) Change(ctx context.Context, r upgrade.Record, part upgrade.Part, version string) error {
	if err := binaries.Use(k.Dir, version, namesOf(part)...); err != nil {
		return err
	}
	// The configuration names the version that all of a master's programs have: from the
	// last part on, and after a way back from the first.
	if part == r.Last() {
		if err := k.SetVersion(version); err != nil {
			return err
		}
	}
	if err := k.Restart(ctx, r, part); err != nil {
		return err
	}
	return k.Prove(ctx, r, part)
}

func namesOf(part upgrade.Part) []string {
	if part == upgrade.APIServer {
		return []string{"kube-apiserver"}
	}
	return []string{config.KubeControllerManager, config.KubeScheduler, "kubectl"}
}
