package bootstrap

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// UnitsOptions says whose units are rendered.
type UnitsOptions struct {
	Layout         layout.Layout
	Name           string // the master; empty: this machine
	Worker         bool   // only a load balancer, for a machine that is not a master
	Listen         string // with Worker; empty: the control-plane endpoint's port on every address
	Hactl          string // path of the binary, with podmaster in the same directory
	SystemdVersion int    // 0: the version that runs here, or else an old version
}

// Units renders unit files, and says whose they are.
func Units(ctx context.Context, o UnitsOptions) (files []units.File, who string, err error) {
	cluster, err := config.Load(o.Layout)
	if err != nil {
		return nil, "", err
	}
	if o.SystemdVersion == 0 {
		o.SystemdVersion = systemdVersion(ctx)
	}
	p := master.Binaries{Hactl: o.Hactl, Podmaster: filepath.Join(filepath.Dir(o.Hactl), "podmaster"), KubeBin: cluster.Kubernetes.BinDir}
	on := systemd.ThisMachine(o.SystemdVersion)
	l, listen := o.Layout, o.Listen
	if o.Worker {
		listen = cmp.Or(listen, fmt.Sprintf(":%d", cluster.FrontDoor.Port))
		who = "a worker"
		files, err = converge.RenderWorker(cluster, l, p, listen, on)
	} else {
		if listen != "" {
			return nil, "", exitcode.Errorf(exitcode.Usage, "--listen only goes with --worker: a master's balancer listens on the master's address and frontDoor.port")
		}
		self, serr := local.WhoAmI(cluster, o.Name)
		if serr != nil {
			return nil, "", serr
		}
		who = self.Name
		files, err = converge.RenderUnits(cluster, who, l, p, on)
	}
	if err != nil {
		return nil, "", exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	return files, who, nil
}

// systemdVersion is the version of the running systemd; 0 if none answers.
func systemdVersion(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	in, err := systemd.New(systemd.Config{})
	if err != nil {
		return 0
	}
	defer in.Close()
	v, _ := in.Version(ctx) // 0 with an error
	return v
}

// WriteUnits writes unit files into dir, which it creates.
func WriteUnits(dir string, files []units.File) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, f := range files {
		if err := systemd.WriteUnit(filepath.Join(dir, f.Name), f.Text); err != nil {
			return err
		}
	}
	return nil
}
