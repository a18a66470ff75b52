package worker

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/failover/fencer"
	"github.com/hactl/hactl/internal/kube/nodecert"
	"github.com/hactl/hactl/internal/units"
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
	return r.keepFiles(ctx, fencer.Unit, map[string][]byte{fencer.Unit: files[fencer.Unit]}, func() error {
		if s, err := r.cfg.Host.State(ctx, fencer.Unit); err != nil || s.Active != units.Active {
			return r.cfg.Host.Start(ctx, fencer.Unit)
		}
		return r.cfg.Host.Signal(ctx, fencer.Unit, fencer.Retire) // a restart would stop pods if the API is away
	})
}

// certifyFencer gets the node's certificate in the kubelet's place, if that waits at the gate: the fencer needs the
// same certificate to open it.
func (r *run) certifyFencer(ctx context.Context) error {
	l := r.cfg.Layout
	if !fencer.Promised(l) {
		return nil
	}
	api, _, err := withToken(r.cfg.Ticket).ask(ctx)
	if err == nil {
		defer api.Close()
		err = nodecert.Bootstrap(ctx, api, filepath.Dir(clientFile(l)), r.record.Node)
	}
	if err != nil {
		return exitcode.Errorf(exitcode.Failed, "request the certificate of node %s: %w", r.record.Node, err).
			WithHint("hactl status, on a master; then run the same command again")
	}
	return atomicfile.Write(l.Kubeconfig("kubelet"), r.cfg.Ticket.NodeKubeconfig(r.endpoint(), caFile(l), clientFile(l)), 0o600)
}

// removeFencer stops the fencer, which withdraws its promise, and only then opens the kubelet's gate for good.
func (r *run) removeFencer(ctx context.Context) error {
	if !ondisk.Exists(r.gateDropIn()) {
		return nil
	}
	if err := units.StopInstalled(ctx, r.cfg.Host, fencer.Unit); err != nil {
		return err
	}
	if fencer.Promised(r.cfg.Layout) && !r.record.Left { // the masters may still rely on it
		return errors.Join(r.cfg.Host.Start(ctx, fencer.Unit),
			exitcode.Errorf(exitcode.Unreachable, "%s cannot withdraw this node's promise to fence itself, so it stays", fencer.Unit).
				WithHint("journalctl -u %s; run the same command again when the API answers", fencer.Unit))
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
