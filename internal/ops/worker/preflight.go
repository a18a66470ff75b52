package worker

import (
	"context"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/preflight"
)

// Preflight runs the checks with which Join begins. Errors of those named in ignore become warnings.
func Preflight(ctx context.Context, l layout.Layout, ignore []string) (*preflight.Report, error) {
	r := &run{cfg: Config{Layout: l, Ignore: ignore}, kubelet: preflight.FindKubelet()}
	r.record, _ = Read(l) // a machine that has not joined has none
	return r.check(ctx)
}

// check checks the machine, and finds out the kubelet's version.
func (r *run) check(ctx context.Context) (report *preflight.Report, err error) {
	own, err := readOwn(r.cfg.Layout)
	if err != nil {
		return nil, err
	}
	cfg := preflight.WorkerConfig{
		Kubelet: r.kubelet, Port: r.port(), Swap: own["failSwapOn"] == false, Cgroup1: own["failCgroupV1"] == false, Prepares: r.prepares(),
		NFTables: r.settings != nil && r.settings.NFTables,
	}
	if m := r.cfg.master; m != nil && m.cluster.MastersAreNodes() {
		cfg.Master = m.cluster
	}
	report, r.version = preflight.Worker(ctx, cfg, r.cfg.Ignore)
	return report, nil
}

// maxSkew is by how many minor releases a kubelet may be older than the API servers, see
// https://kubernetes.io/releases/version-skew-policy/#kubelet.
const maxSkew = 3

// checkSkew refuses a kubelet that Kubernetes does not support with the cluster's API servers.
func checkSkew(kubelet, cluster string) error {
	have, want := config.Kubernetes{Version: kubelet}.Minor(), config.Kubernetes{Version: cluster}.Minor()
	switch {
	case have <= 0 || want <= 0: // unknown
	case have > want:
		return exitcode.Errorf(exitcode.Refused, "kubelet is %s, newer than the cluster's Kubernetes %s", kubelet, cluster).
			WithHint("install kubelet v1.%d, or upgrade the masters first, including hactl upgrade finalize", want)
	case have < want-maxSkew:
		return exitcode.Errorf(exitcode.Refused, "kubelet is %s, more than %d minor releases older than the cluster's Kubernetes %s", kubelet, maxSkew, cluster).
			WithHint("install kubelet v1.%d, or at least v1.%d", want, want-maxSkew)
	}
	return nil
}
