package bootstrap

import (
	"cmp"
	"context"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/preflight"
)

// loadFor reads a configuration for the machine l. If it names no version of Kubernetes, a master keeps
// the one that it has. Another machine takes the default if it has that, and else what is installed.
func loadFor(l layout.Layout, file string, dropIns ...string) (*config.Cluster, error) {
	c, err := config.LoadOn(l, file, dropIns...)
	if err != nil {
		return nil, err
	}
	bin, managed := preflight.KubeBin(l, c, etcddata.MayHaveIntent(l.State()))
	if managed && !config.NamesVersion(append([]string{file}, dropIns...)...) {
		if v := installedVersion(context.Background(), bin, c.Kubernetes.Version); config.Supported(v) { // each binary has a deadline
			c.Kubernetes.Version = v
		}
	}
	return c, nil
}

// installedVersion returns the version of the binaries that a machine would best run; empty: it has
// none, or a mixture.
func installedVersion(ctx context.Context, bin binaries.Bin, preferred string) string {
	dir := bin.Dir
	if !bin.Member {
		dir = bin.Source(ctx, preferred)
	}
	found := binaries.Look(ctx, dir)
	if len(found.Programs) == 0 && !bin.Member {
		found = binaries.Look(ctx, cmp.Or(bin.Newest(ctx), dir))
	}
	version := ""
	for _, p := range found.Programs { // kubectl may be missing, or of another release
		if p.Name == "kubectl" {
			continue
		}
		if version != "" && p.Version != version {
			return ""
		}
		version = p.Version
	}
	return version
}

// adoptEmulation makes a new master emulate what the members do, if they await the second step of an
// upgrade. Otherwise it would write what a rollback cannot read.
func (r *run) adoptEmulation(ctx context.Context, n Next, seen []rendezvous.Seen) error {
	known, version := n.Do == MakeSecrets, "" // a new cluster emulates nothing
	for _, c := range seen {
		if c.Phase == rendezvous.Member && c.Alive {
			known = true
			if config.Supported(c.Emulates) {
				version = c.Emulates
			}
		}
	}
	want := config.Emulating(version)
	if !known || want == r.cluster.Kubernetes.Emulation {
		return nil
	}
	r.cluster.Kubernetes.Emulation = want
	if err := config.RecordEmulation(r.cfg.Layout, want); err != nil || r.order == nil {
		return err
	}
	_, err := r.units(ctx) // they were written without it
	return err
}
