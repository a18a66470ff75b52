package preflight

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// WorkerConfig describes the machine that should become a worker.
type WorkerConfig struct {
	Layout layout.Layout
	// Joined says that the machine is a node already. It runs with its problems, so most are only warnings.
	Joined bool
	// Settings are those of the kubelet's configuration that depend on the machine, with the user's own.
	Settings map[string]any
	Kubelet  string // path of the program; empty: there is none
	Port     int    // of its balancer, on the loopback address
	// Swap and Cgroup1 say that kubelet is configured to work with them.
	Swap, Cgroup1 bool
	// Prepares says that hactl will turn forwarding on.
	Prepares bool
	// NFTables says that kube-proxy is known to run in that mode.
	NFTables bool
	// Network says that the pod network is known to be the built-in one.
	Network bool
	// Fence says that nodeFailover is known to be fence.
	Fence bool
	// AsksLater leaves out the checks of ForAddons, which the caller runs once it has asked the cluster.
	AsksLater bool
	// Cluster is the configuration; nil: it is not known. Addresses are those that it gives this node.
	Cluster   *config.Cluster
	Addresses []string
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
			return ondisk.Exists(filepath.Join(l.Under(dir), name))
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

	containerd   string // its version; empty: unknown
	distribution distribution
	container    bool
	modules      modules
	cgroups      cgroups
	bootSwap     []bootSwap
	disks        []disk
	resolver     resolver
	watchdogs    int
	softNoboot   string // the file that sets this option of softdog
}

// lookWorker gathers the facts that are in files.
func lookWorker(cfg WorkerConfig) worker {
	root := files(cfg.Layout.Root)
	return worker{
		cfg: cfg, distribution: root.distribution(), container: root.container(), modules: lookModules(root, cfg.neededModules()),
		cgroups: lookCgroups(root), bootSwap: lookBootSwap(root), disks: lookDisks(root), resolver: lookResolver(root, cfg),
		watchdogs: lookWatchdogs(root), softNoboot: lookSoftNoboot(root),
	}
}

// unlessJoined is the level of a problem that must not keep a running node from being upgraded or repaired.
func (w worker) unlessJoined() string {
	if w.cfg.Joined {
		return Warning
	}
	return Error
}

// Worker checks whether this machine can become a worker, like NewReport does for masters, and
// returns its kubelet's version. It changes nothing.
func Worker(ctx context.Context, cfg WorkerConfig, ignore []string) (r *Report, kubelet string) {
	ctx, cancel := context.WithTimeout(ctx, 3*gatherTimeout)
	defer cancel()
	f := Facts{UID: os.Geteuid(), Kernel: lookKernel(""), Systemd: lookSystemd(ctx), Addresses: addresses()}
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
	w := lookWorker(cfg)
	// It prints "containerd github.com/containerd/containerd v1.7.24 COMMIT".
	if path, err := exec.LookPath("containerd"); err == nil {
		if words := strings.Fields(lookProgram(ctx, path, false).Version); len(words) > 1 {
			w.containerd = strings.TrimPrefix(words[1], "v")
		}
	}
	if cfg.Kubelet != "" {
		w.kubelet = lookProgram(ctx, cfg.Kubelet, true)
	}
	w.forwards = files("").text("/proc/sys/net/ipv4/ip_forward") == "1"
	w.missing = MissingPlugins(layout.Layout{})
	w.runtime = slices.ContainsFunc([]string{"containerd", "crio", "cri-dockerd"}, func(name string) bool {
		_, err := exec.LookPath(name)
		return err == nil
	})
	r = &Report{Passed: []string{}, NotChecked: []NotChecked{}}
	r.judge(&f, w.checks(), ignore)
	return r, w.kubelet.Version
}

func (w worker) checks() []check { return checksFor(onNode|withAddons.onlyIf(!w.cfg.AsksLater), w) }

// ForAddons runs only those checks of Worker that depend on the cluster's add-ons. They read nothing but files.
func ForAddons(cfg WorkerConfig, ignore []string) *Report {
	r := &Report{}
	r.judge(&Facts{Kernel: lookKernel(cfg.Layout.Root)}, checksFor(withAddons, lookWorker(cfg)), ignore)
	return r
}

// judgeKubeProxy goes by the version, as kube-proxy does (pkg/proxy/nftables).
func judgeKubeProxy(f *Facts, v *verdict) {
	var x, y int
	if _, err := fmt.Sscanf(f.Kernel.Release, "%d.%d", &x, &y); err == nil && slices.Compare([]int{x, y}, []int{5, 13}) < 0 {
		v.Add(Error, "install a newer kernel; or add --proxy-mode=iptables with addons.kube-proxy.patches in cluster.yaml (docs/addons.md), "+
			"and run hactl bootstrap on each master",
			"kube-proxy's mode nftables needs Linux 5.13 or newer, and this is %s", f.Kernel.Release)
	}
}

// noNode is the other way out for a master that lacks what a node needs.
const noNode = "; or set mastersAsNodes: none in cluster.yaml"

func (w worker) withoutContainerd(*Facts) string {
	if w.cfg.Master == nil && w.containerd == "" {
		return "there is no containerd; hactl join --worker looks for other runtimes"
	}
	return ""
}

func (w worker) judgeRuntime(_ *Facts, v *verdict) {
	if !w.runtime && w.cfg.Master != nil {
		v.Add(Error, "install the package hactl-node, which brings containerd"+noNode, "there is no container runtime on this machine")
	}
	const fix = "install containerd 2, such as containerd.io from Docker's repository (https://docs.docker.com/engine/install/)"
	if config.RuntimeTooOld(w.kubelet.Version, "containerd://"+w.containerd) {
		v.Add(w.unlessJoined(), fix, "kubelet %s does not support containerd %s", w.kubelet.Version, w.containerd)
	} else if strings.HasPrefix(w.containerd, "1.") {
		v.Add(Warning, "before you upgrade to it, "+fix, "containerd is %s, which Kubernetes 1.38 will not support", w.containerd)
	}
}

func (w worker) judgeAddresses(f *Facts, v *verdict) {
	for _, address := range w.cfg.Addresses {
		if !isLocal(address, f.Addresses) {
			v.Add(w.unlessJoined(), cmp.Or(translated(address, f.Addresses), "correct it in cluster.yaml; if it is only where ssh connects, it belongs in ssh.host"),
				"%s, this node's address, is on no interface of this machine (it has %s)", address, addressesInWords(f.Addresses))
		}
	}
}

func (w worker) judgePlugins(_ *Facts, v *verdict) {
	if len(w.missing) > 0 && w.cfg.Master.Addons.ByName(config.AddonNetwork).Enabled {
		v.Add(Error, "install the package hactl-node"+noNode,
			"the pod network needs the CNI plugins %s, which are not in %s", strings.Join(w.missing, ", "), layout.CNIPlugins)
	}
}

// judgePorts ignores kubelet's port if kubelet uses it.
func (w worker) judgePorts(f *Facts, v *verdict) {
	others := *f
	others.Ports = slices.DeleteFunc(slices.Clone(f.Ports), func(p PortUse) bool { return p.Holder.Unit == "kubelet.service" })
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
		v.Add(Error, "install an older hactl-node, or upgrade the masters first, including hactl upgrade finalize",
			"kubelet is %s, newer than the cluster's Kubernetes %s", w.kubelet.Version, w.cfg.Master.Kubernetes.Effective())
	}
}

func (w worker) judgeForwarding(_ *Facts, v *verdict) {
	if !w.forwards && !w.cfg.Prepares {
		v.Add(Warning, "echo net.ipv4.ip_forward=1 > /etc/sysctl.d/90-kubernetes.conf && sysctl --system",
			"the machine forwards no packets (net.ipv4.ip_forward): with most network plugins, pods have no network")
	}
}
