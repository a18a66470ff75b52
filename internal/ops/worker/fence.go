package worker

import (
	"context"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/failover/fencer"
)

func (r *run) gateDropIn() string {
	return filepath.Join(r.cfg.Layout.Under("/etc/systemd/system"), fencer.DropIn)
}

// keepFencer starts the node's fencer if the cluster wants one, and else removes it.
func (r *run) keepFencer(ctx context.Context) error {
	if r.settings == nil || !r.settings.Fence {
		return r.removeFencer(ctx)
	}
	files := fencer.Files(r.cfg.Layout, r.cfg.Hactl, r.record.Node, version.String())
	if err := atomicfile.MkdirWrite(r.gateDropIn(), files[fencer.DropIn], 0o644, 0o755); err != nil {
		return err
	}
	return r.keepFiles(ctx, fencer.Unit, map[string][]byte{fencer.Unit: files[fencer.Unit]})
}

// removeFencer stops the fencer, which withdraws its promise, and only then opens the kubelet's gate for good.
func (r *run) removeFencer(ctx context.Context) error {
	if !ondisk.Exists(r.gateDropIn()) {
		return nil
	}
	if err := r.removeUnit(ctx, fencer.Unit); err != nil {
		return err
	}
	if err := fencer.Forget(r.cfg.Layout); err != nil {
		return err
	}
	if err := os.Remove(r.gateDropIn()); err != nil {
		return err
	}
	return r.cfg.Host.Install(ctx, nil) // makes systemd forget the drop-in
}
