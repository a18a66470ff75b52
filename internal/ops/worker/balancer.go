package worker

import (
	"context"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/units/systemd"
)

// SystemdBalancer returns the Config.Balancer of a machine whose units systemd runs. hactl is the
// path of the binary that they start.
func SystemdBalancer(host *systemd.Manager, l layout.Layout, hactl string) func(context.Context, *config.Cluster, string) (map[string][]byte, error) {
	return func(ctx context.Context, cluster *config.Cluster, listen string) (map[string][]byte, error) {
		version, err := host.Version(ctx)
		if err != nil {
			return nil, err
		}
		files, err := bootstrap.RenderWorker(cluster, l, master.Binaries{Hactl: hactl}, listen, systemd.Options{Version: version, NoUserNamespaces: systemd.NoUserNamespaces("")})
		want := map[string][]byte{}
		for _, f := range files {
			want[f.Name] = f.Text
		}
		return want, err
	}
}
