package master

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/units"
)

// Binaries are the paths of a master's components.
type Binaries struct {
	Hactl       string // path
	Podmaster   string // path
	KubeBin     string // directory of kube-apiserver, kube-scheduler, kube-controller-manager, kubectl
	KubeVersion string // reported by kube-apiserver; set by Find
}

// CommandLines returns the units of the master called name for callers that read their command
// lines without starting them: hactl's own binaries have no path.
func CommandLines(c *config.Cluster, name string, l layout.Layout) ([]units.Unit, error) {
	h, err := New(c, name, l, Binaries{Hactl: "hactl", Podmaster: "podmaster", KubeBin: c.Kubernetes.BinDir})
	if err != nil {
		return nil, err
	}
	return h.Units()
}

var kubeComponents = []string{"kube-apiserver", "kube-scheduler", "kube-controller-manager"}

// Find checks that every program exists and can be executed, reports all problems, and sets
// KubeVersion.
func (p *Binaries) Find(ctx context.Context) error {
	var errs []error
	executable := func(path string) {
		fi, err := os.Stat(path)
		switch {
		case err != nil:
			errs = append(errs, err)
		case fi.IsDir() || fi.Mode()&0o111 == 0:
			errs = append(errs, fmt.Errorf("%s is not an executable file", path))
		}
	}
	executable(p.Hactl)
	executable(p.Podmaster)
	for _, c := range kubeComponents {
		executable(filepath.Join(p.KubeBin, c))
	}
	if err := errors.Join(errs...); err != nil {
		return exitcode.Errorf(exitcode.Failed, "binaries are missing:\n%w", err).
			WithHint("make build kube, or --kube-bin DIR (HACTL_KUBE_BIN) for Kubernetes' binaries")
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	apiserver := filepath.Join(p.KubeBin, kubeComponents[0])
	out, err := exec.CommandContext(ctx, apiserver, "--version").Output()
	if err != nil {
		return fmt.Errorf("ask %s for its version: %w", apiserver, err)
	}
	p.KubeVersion = strings.TrimPrefix(string(bytes.TrimSpace(out)), "Kubernetes ")
	return nil
}
