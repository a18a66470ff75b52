package worker

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/units"
)

// tunnelName is the unit through which API servers reach Services (package egress).
const (
	tunnelName = "hactl-tunnel"
	tunnelUnit = tunnelName + ".service"
)

// keepSettings writes a file that a running unit follows, or removes it if the settings are empty.
func keepSettings(file, settings string, dryRun bool) (changed bool, err error) {
	have, err := os.ReadFile(file)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return false, err
	case string(have) == settings:
		return false, nil
	case dryRun:
		return true, nil
	case settings == "":
		return true, os.Remove(file)
	}
	return true, atomicfile.MkdirWrite(file, []byte(settings), 0o644, 0o755)
}

// tunnel starts this node's tunnel if the masters want one, and else removes it.
func (r *run) tunnel(ctx context.Context) (err error) {
	l, settings := r.cfg.Layout, r.data[joining.KeyTunnel]
	if m := r.cfg.master; m != nil { // its configuration may not be published yet
		if settings, err = joining.TunnelSettings(m.cluster); err != nil {
			return err
		}
	}
	if _, err := keepSettings(l.TunnelFile(), settings, false); err != nil {
		return err
	}
	if settings == "" {
		return r.removeUnit(ctx, tunnelUnit)
	}
	return r.keepUnit(ctx, units.Unit{
		Name: tunnelName, Description: "hactl: the API servers' way to the Services of cluster " + r.cluster.Name,
		Exec:   append([]string{r.cfg.Hactl, "egress", "tunnel"}, l.RootArgs()...),
		Notify: true, WatchdogSec: 30 * time.Second, StopTimeout: 10 * time.Second,
	})
}

// lacksTunnel reports whether the masters want a tunnel that this node has not installed.
func lacksTunnel(data map[string]string, host units.Host) bool {
	if data[joining.KeyTunnel] == "" {
		return false
	}
	text, err := host.Installed(tunnelUnit)
	return err == nil && len(text) == 0
}
