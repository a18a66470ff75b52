package bootstrap

import (
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/preflight"
	"github.com/hactl/hactl/internal/units/systemd"
)

// kubeSource returns kubernetes.binDir, and the directory with the binaries that this machine will
// run. managed is false if bootstrap must leave binDir as it is.
func (r *run) kubeSource(ctx context.Context) (bin binaries.Bin, source string, managed bool) {
	member := r.card.phase() == rendezvous.Member && r.cfg.Restore == nil
	if bin, managed = preflight.KubeBin(r.cfg.Layout, r.cluster, member); !managed {
		return bin, bin.Dir, false
	}
	return bin, bin.Source(ctx, r.cluster.Kubernetes.Version), true
}

// pinKubernetes makes this master run Kubernetes from binDir/VERSION, where neither a package nor
// `hactl kube get` replaces it.
func (r *run) pinKubernetes(ctx context.Context) error {
	bin, source, managed := r.kubeSource(ctx)
	if !managed {
		return nil
	}
	if err := r.takeKubernetes(ctx, bin, source); err != nil {
		return err
	}
	return config.RecordKubernetesVersion(r.cfg.Layout, r.cluster.Kubernetes.Version)
}

func (r *run) takeKubernetes(ctx context.Context, bin binaries.Bin, source string) error {
	version := r.cluster.Kubernetes.Version
	pinned, err := bin.Pin(ctx)
	if errors.Is(err, binaries.ErrNotOurs) && source == bin.Dir {
		r.Say("kubernetes.binDir: %v; whatever replaces the binaries changes this master's version", err)
		return nil
	}
	if err != nil {
		return err
	}
	if source == bin.Dir {
		if len(pinned) > 0 {
			r.Say("Kubernetes' binaries are stored by version in %s; only an upgrade changes them", bin.Dir)
		}
		return nil
	}
	for _, unit := range []string{master.APIServer, master.Podmaster + config.KubeControllerManager, master.Podmaster + config.KubeScheduler} {
		if name := systemd.FileName(unit); slices.Contains(r.order, name) {
			if err := r.journal.mustRestart(name, false); err != nil {
				return err
			}
		}
	}
	r.Say("this master runs Kubernetes %s from now on, as kubernetes.version says", version)
	return bin.Take(ctx, version, source)
}
