package converge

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
func (m *Master) kubeSource(ctx context.Context) (bin binaries.Bin, source string, managed bool) {
	member := m.Phase() == rendezvous.Member && !m.Wanted.FromBackup
	bin, managed = preflight.KubeBin(m.Layout, m.Cluster, member)
	if !managed {
		return bin, bin.Dir, false
	}
	return bin, bin.Source(ctx, m.Cluster.Kubernetes.Version), true
}

// pinKubernetes makes this master run Kubernetes from binDir/VERSION, where neither a package nor
// `hactl kube get` replaces the binaries.
func (m *Master) pinKubernetes(ctx context.Context) error {
	bin, source, managed := m.kubeSource(ctx)
	if !managed {
		return nil
	}
	if err := m.takeKubernetes(ctx, bin, source); err != nil {
		return err
	}
	return config.RecordKubernetesVersion(m.Layout, m.Cluster.Kubernetes.Version)
}

func (m *Master) takeKubernetes(ctx context.Context, bin binaries.Bin, source string) error {
	version := m.Cluster.Kubernetes.Version
	pinned, err := bin.Pin(ctx)
	if errors.Is(err, binaries.ErrNotOurs) && source == bin.Dir {
		m.Say("kubernetes.binDir: %v; whatever replaces the binaries changes this master's version", err)
		return nil
	}
	if err != nil {
		return err
	}
	if source == bin.Dir {
		if len(pinned) > 0 {
			m.Say("Kubernetes' binaries are stored by version in %s; only an upgrade changes them", bin.Dir)
		}
		return nil
	}
	for _, unit := range []string{master.APIServer, master.Podmaster + config.KubeControllerManager, master.Podmaster + config.KubeScheduler} {
		if name := systemd.FileName(unit); slices.Contains(m.order, name) {
			if err := m.Journal.MustRestart(name, false); err != nil {
				return err
			}
		}
	}
	m.Say("this master runs Kubernetes %s from now on, as kubernetes.version says", version)
	return bin.Take(ctx, version, source)
}
