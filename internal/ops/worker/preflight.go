package worker

import (
	"cmp"
	"context"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/kubeletconf"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/preflight"
)

// Preflight runs the checks of Join. Errors of those named in cfg.Ignore become warnings. With the cluster's
// configuration c, which may be nil, it also checks what the add-ons need, and the addresses of worker cfg.Name.
func Preflight(ctx context.Context, cfg Config, c *config.Cluster) (*preflight.Report, error) {
	r := &run{cfg: cfg, kubelet: findKubelet(cfg.Layout)}
	r.record, _ = Read(cfg.Layout) // a machine that has not joined has none
	r.settings = r.record.Settings
	if c != nil {
		r.settings = joining.SettingsOf(c)
	}
	checks, err := r.checks()
	if err != nil {
		return nil, err
	}
	checks.Cluster = c
	if c != nil {
		if w, listed := c.WorkerByName(cfg.Name); listed {
			checks.Addresses = strings.Split(w.NodeIP(), ",")
		}
	}
	report, _ := preflight.Worker(ctx, checks, cfg.Ignore)
	return report, nil
}

// CheckFiles is the part of Check that only reads files, for a machine that is mounted below a root.
func (o OnMaster) CheckFiles(c *config.Cluster, ignore []string) (*preflight.Report, error) {
	o.Ignore, o.master, o.Name = ignore, &asMaster{cluster: c}, masterHere(c)
	return (&run{cfg: Config(o), settings: joining.SettingsOf(c)}).checkForAddons()
}

// check checks the machine, and finds out the kubelet's version.
func (r *run) check(ctx context.Context) (report *preflight.Report, err error) {
	checks, err := r.checks()
	if err != nil {
		return nil, err
	}
	checks.AsksLater = r.cfg.master == nil
	report, r.version = preflight.Worker(ctx, checks, r.cfg.Ignore)
	return report, nil
}

// checkForAddons runs the checks that a worker must postpone until it has asked its cluster.
func (r *run) checkForAddons() (*preflight.Report, error) {
	checks, err := r.checks()
	if err != nil {
		return nil, err
	}
	return preflight.ForAddons(checks, r.cfg.Ignore), nil
}

// expectedTuning is for the checks, which may run before the node knows its name or the cluster's settings.
func (r *run) expectedTuning() config.Tuning {
	return r.record.Tuning.With(r.settings.TuningOf(cmp.Or(r.record.Node, r.cfg.Name)))
}

// checks describes the node for package preflight.
func (r *run) checks() (preflight.WorkerConfig, error) {
	l, machine := r.cfg.Layout, object{}
	own, err := readOwn(l)
	own = kubeletconf.Merge(r.expectedTuning().Kubelet, own)
	saved, _ := Read(l) // r.record already describes the node that this run makes
	_, notNode := asNode(l)
	wasNode := saved.Node != "" || notNode == nil
	isNode := wasNode && !saved.Left
	joined := isNode || journal.ReadSpare(l) != nil // a spare is part of the cluster, too
	c := preflight.WorkerConfig{
		Layout: l, Joined: joined, Kubelet: r.kubelet, Port: r.port(),
		Swap: own["failSwapOn"] == false, Cgroup1: own["failCgroupV1"] == false, Prepares: r.prepares(),
	}
	if r.settings != nil {
		c.NFTables, c.Network, c.Fence = r.settings.NFTables, r.settings.Network, r.settings.Fence
	}
	if file := resolvConf(l); file != "" {
		machine["resolvConf"] = file
	}
	if m := r.cfg.master; m != nil && m.cluster.MastersAreNodes() {
		c.Master, c.Cluster, machine["kubeReserved"] = m.cluster, m.cluster, reservation()
	}
	c.Settings = kubeletconf.Merge(machine, own)
	return c, err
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
