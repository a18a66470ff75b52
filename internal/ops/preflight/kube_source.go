package preflight

import (
	"context"
	"strings"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/binaries"
)

// KubeBin returns kubernetes.binDir, and whether hactl manages it: a master below a root directory
// only borrows binaries outside of it. member is binaries.Bin's.
func KubeBin(l layout.Layout, c *config.Cluster, member bool) (bin binaries.Bin, managed bool) {
	bin = binaries.Bin{Dir: c.Kubernetes.BinDir, Packaged: l.Under(binaries.Packaged), Member: member}
	return bin, l.Root == "" || strings.HasPrefix(bin.Dir, l.Root+"/")
}

// withKubeSource returns a copy of c whose binDir has the binaries that bootstrap will run.
func withKubeSource(ctx context.Context, l layout.Layout, c *config.Cluster, member bool) *config.Cluster {
	future := *c
	if bin, managed := KubeBin(l, c, member); managed {
		future.Kubernetes.BinDir = bin.Source(ctx, c.Kubernetes.Version)
	}
	return &future
}
