package preflight

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// Names of checks that are only for workers.
const (
	CheckKubelet    = "Kubelet"
	CheckForwarding = "Forwarding"
	CheckRuntime    = "Runtime"
	CheckPlugins    = "CNIPlugins"
	CheckKubeProxy  = "KubeProxy"
)

// WorkerConfig describes the machine that should become a worker.
type WorkerConfig struct {
	Kubelet string // path of the program; empty: there is none
	Port    int    // of its balancer, on the loopback address
	// Swap and Cgroup1 say that kubelet is configured to work with them.
	Swap, Cgroup1 bool
	// Prepares says that hactl will turn forwarding on.
	Prepares bool
	// NFTables says that kube-proxy is known to run in that mode.
	NFTables bool
	// Master is the cluster whose master the machine is, or will be; nil: it is only a worker. A master
	// joins last, so it also checks now what that would find missing.
	Master *config.Cluster
}

// kubeletPort is the port on which API servers reach a kubelet.
const kubeletPort = 10250

// FindKubelet returns the path of this machine's kubelet; empty: there is none.
func FindKubelet() string {
	for _, name := range []string{"kubelet", "/opt/hactl/kube/kubelet", layout.PackagedKubelet} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

// MissingPlugins lists the CNI plugins of the built-in pod network that a machine lacks.
func MissingPlugins(l layout.Layout) []string {
	return slices.DeleteFunc([]string{"bridge", "host-local", "loopback", "portmap"}, func(name string) bool {
		return slices.ContainsFunc([]string{layout.CNIPlugins, layout.PackagedCNIPlugins}, func(dir string) bool {
			_, err := os.Stat(filepath.Join(l.Under(dir), name))
			return err == nil
		})
	})
}

// worker has the facts for the checks of workers.
type worker struct {
	cfg      WorkerConfig
	kubelet  Program
	forwards bool
	runtime  bool     // a container runtime is installed
	missing  []string // CNI plugins
}

// Worker checks whether this machine can become a worker, like NewReport does for masters, and
// returns its kubelet's version. It changes nothing.
func Worker(ctx context.Context, cfg WorkerConfig, ignore []string) (r *Report, kubelet string) {
	ctx, cancel := context.WithTimeout(ctx, 3*gatherTimeout)
	defer cancel()
	f := Facts{UID: os.Geteuid(), Kernel: lookKernel(""), Systemd: lookSystemd(ctx)}
	f.Unsynchronised, f.ClockErr = lookClock()
	f.Memory, f.Swap, f.MemoryErr = lookMemory()
	for _, p := range []config.Port{
		{Address: "127.0.0.1", Port: cfg.Port, User: "the load balancer"},
		{Address: "127.0.0.1", Port: config.BalancerMetricsPort, User: "the load balancer's metrics"},
		{Address: "0.0.0.0", Port: kubeletPort, User: "kubelet"},
	} {
		f.Ports = append(f.Ports, PortUse{Port: p, Net: "tcp"})
	}
	findHolders(ctx, f.Ports)
	w := worker{cfg: cfg}
	if cfg.Kubelet != "" {
		w.kubelet = lookProgram(ctx, cfg.Kubelet, true)
	}
	if text, err := os.ReadFile("/proc/sys/net/ipv4/ip_forward"); err == nil {
		w.forwards = strings.TrimSpace(string(text)) == "1"
	}
	w.missing = MissingPlugins(layout.Layout{})
	w.runtime = slices.ContainsFunc([]string{"containerd", "crio", "cri-dockerd"}, func(name string) bool {
		_, err := exec.LookPath(name)
		return err == nil
	})
	r = &Report{Passed: []string{}, NotChecked: []NotChecked{}}
	r.judge(&f, w.checks(), ignore)
	return r, w.kubelet.Version
}

func (w worker) checks() []check {
	all := []check{
		{CheckRoot, nil, judgeRoot},
		{CheckSystemd, nil, judgeSystemd},
		{CheckDBus, withoutSystemd, judgeDBus},
		{portPrefix, nil, w.judgePorts},
		{CheckKubelet, nil, w.judgeKubelet},
		{CheckCgroups, nil, w.judgeCgroups},
		{CheckForwarding, nil, w.judgeForwarding},
		{CheckClock, nil, judgeClock},
		{CheckSwap, nil, w.judgeSwap},
	}
	if w.cfg.Master != nil {
		all = append(all, check{CheckRuntime, nil, w.judgeRuntime}, check{CheckPlugins, nil, w.judgePlugins})
	}
	if w.cfg.NFTables {
		all = append(all, check{CheckKubeProxy, nil, judgeKubeProxy})
	}
	return all
}

// KubeProxy is the check that WorkerConfig.NFTables adds, for a worker that has since asked its cluster.
func KubeProxy(ignore []string) *Report {
	r := &Report{}
	r.judge(&Facts{Kernel: lookKernel("")}, []check{{CheckKubeProxy, nil, judgeKubeProxy}}, ignore)
	return r
}

// judgeKubeProxy goes by the version, as kube-proxy does (pkg/proxy/nftables).
func judgeKubeProxy(f *Facts, v *verdict) {
	var x, y int
	if _, err := fmt.Sscanf(f.Kernel.Release, "%d.%d", &x, &y); err == nil && (x < 5 || x == 5 && y < 13) {
		v.Add(Error, "install a newer kernel; or add --proxy-mode=iptables with addons.kube-proxy.patches in cluster.yaml (docs/addons.md), and run hactl bootstrap on each master",
			"kube-proxy's mode nftables needs Linux 5.13 or newer, and this is %s", f.Kernel.Release)
	}
}

// noNode is the other way out for a master that lacks what a node needs.
const noNode = "; or set mastersAsNodes: none in cluster.yaml"

func (w worker) judgeRuntime(_ *Facts, v *verdict) {
	if !w.runtime {
		v.Add(Error, "install the package hactl-node, which brings containerd"+noNode, "there is no container runtime on this machine")
	}
}

func (w worker) judgePlugins(_ *Facts, v *verdict) {
	if len(w.missing) > 0 && w.cfg.Master.Addons.ByName(config.AddonNetwork).Enabled {
		v.Add(Error, "install the package hactl-node"+noNode, "the pod network needs the CNI plugins %s, which are not in %s", strings.Join(w.missing, ", "), layout.CNIPlugins)
	}
}

// judgePorts ignores kubelet's port if kubelet uses it.
func (w worker) judgePorts(f *Facts, v *verdict) {
	others := *f
	others.Ports = nil
	for _, p := range f.Ports {
		if p.Holder.Unit != "kubelet.service" {
			others.Ports = append(others.Ports, p)
		}
	}
	judgePorts(&others, v)
}

func (w worker) judgeKubelet(_ *Facts, v *verdict) {
	switch {
	case w.cfg.Kubelet == "" && w.cfg.Master != nil:
		v.Add(Error, "install the package hactl-node"+noNode, "there is no kubelet on this machine, and masters are %s nodes", w.cfg.Master.MastersAsNodes)
	case w.cfg.Kubelet == "":
		v.Add(Error, "install the package hactl-node or Kubernetes' package kubelet, or put the binary into /usr/local/bin", "there is no kubelet on this machine")
	case w.kubelet.Err != nil:
		v.Add(Error, "install it again", "%v", w.kubelet.Err)
	case w.cfg.Master != nil && newerMinor(w.kubelet.Version, w.cfg.Master.Kubernetes.Effective()):
		v.Add(Error, "install an older hactl-node, or upgrade the masters first, including hactl upgrade finalize", "kubelet is %s, newer than the cluster's Kubernetes %s", w.kubelet.Version, w.cfg.Master.Kubernetes.Effective())
	}
}

// lastCgroup1 is the last minor release whose kubelet starts with control groups of version 1 by
// default.
const lastCgroup1 = 34

func (w worker) judgeCgroups(f *Facts, v *verdict) {
	if f.Kernel.CgroupV1 && !w.cfg.Cgroup1 && minor(w.kubelet.Version) > lastCgroup1 {
		v.Add(Error, "boot with systemd.unified_cgroup_hierarchy=1, or set failCgroupV1: false in /etc/hactl/kubelet.yaml",
			"this machine uses control groups of version 1, with which kubelet %s does not start", w.kubelet.Version)
	}
}

func (w worker) judgeForwarding(_ *Facts, v *verdict) {
	if !w.forwards && !w.cfg.Prepares {
		v.Add(Warning, "echo net.ipv4.ip_forward=1 > /etc/sysctl.d/90-kubernetes.conf && sysctl --system",
			"the machine forwards no packets (net.ipv4.ip_forward): with most network plugins, pods have no network")
	}
}

func (w worker) judgeSwap(f *Facts, v *verdict) {
	if f.MemoryErr == nil && f.Swap > 0 && !w.cfg.Swap {
		v.Add(Error, "swapoff -a, and remove it from /etc/fstab; or set failSwapOn: false in /etc/hactl/kubelet.yaml",
			"swap is on (%s), with which kubelet does not start", size(f.Swap))
	}
}
