package testrestore

import (
	"context"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/binaries"
)

// FindAPIServer returns the kube-apiserver that the master l would run with c, or else the one in
// the directory fallback; empty: there is none.
func FindAPIServer(ctx context.Context, c *config.Cluster, l layout.Layout, fallback string) string {
	bin := binaries.Bin{Dir: c.Kubernetes.BinDir, Packaged: l.Under(binaries.Packaged)}
	for _, dir := range []string{bin.Source(ctx, c.Kubernetes.Version), fallback} {
		path := filepath.Join(dir, "kube-apiserver")
		if _, err := os.Stat(path); err == nil && dir != "" {
			return path
		}
	}
	return ""
}
