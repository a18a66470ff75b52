package worker

import (
	"cmp"
	"context"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/ops/preflight"
)

func kubelets(l layout.Layout) binaries.Kubelets {
	return binaries.Kubelets{Dir: l.Under(layout.DownloadedKubelets), Packaged: l.Under(layout.PackagedKubelet)}
}

// ownKubelet returns the path of a kubelet that the administrator has installed; empty: there is none.
func ownKubelet() string {
	if path := preflight.FindKubelet(); path != layout.PackagedKubelet {
		return path
	}
	return ""
}

// findKubelet returns the path of the kubelet that this machine is to run: the administrator's own, else the
// chosen download, else the package's. It is empty if there is none.
func findKubelet(l layout.Layout) string {
	return cmp.Or(ownKubelet(), kubelets(l).Chosen(), preflight.FindKubelet())
}

func refuseOwnKubelet() error {
	if path := ownKubelet(); path != "" {
		return exitcode.Errorf(exitcode.Refused, "this machine has a kubelet of its own, %s, which takes precedence", path).
			WithHint("upgrade that one; or remove it, and run the same command again")
	}
	return nil
}

// GetKubelet stores the kubelet of a checked order, unless the machine has it, and returns its path. A node keeps
// its kubelet until Join is told the version, because it should be drained first. Any other machine chooses the new
// one at once.
func GetKubelet(ctx context.Context, l layout.Layout, store *binaries.Store, o binaries.Request) (path string, chosen bool, err error) {
	here, err := Here(l)
	if err = cmp.Or(err, refuseOwnKubelet()); err != nil {
		return "", false, err
	}
	isNode := here != nil && !here.Left
	if path, err = store.GetKubelet(ctx, kubelets(l), o); err != nil || isNode {
		return path, false, err
	}
	return path, true, kubelets(l).Choose(path)
}

// takeKubelet makes this run use the kubelet of Config.Kubelet.
func (r *run) takeKubelet(ctx context.Context) error {
	if r.cfg.Kubelet == "" {
		return nil
	}
	version := "v" + strings.TrimPrefix(r.cfg.Kubelet, "v")
	if err := refuseOwnKubelet(); err != nil {
		return err
	}
	r.kubelet = kubelets(r.cfg.Layout).Find(ctx, version)
	if r.kubelet == "" {
		return exitcode.Errorf(exitcode.Usage, "--kubelet: this machine has no kubelet %s", plain.Word(version)).
			WithHint("hactl kube get --kubelet %s; then run the same command again", plain.Word(version))
	}
	return nil
}

// keepKubelet makes later runs use that kubelet, too. The drop-in must already name it.
func (r *run) keepKubelet() error {
	if r.cfg.Kubelet == "" {
		return nil
	}
	return kubelets(r.cfg.Layout).Choose(r.kubelet)
}
