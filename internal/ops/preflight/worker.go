package preflight

import (
	"context"
	"os"
	"os/exec"
	"strings"

	"github.com/hactl/hactl/internal/config"
)

// Names of checks that are only for workers.
const (
	CheckKubelet    = "Kubelet"
	CheckForwarding = "Forwarding"
)

// WorkerConfig describes the machine that should become a worker.
type WorkerConfig struct {
	Kubelet string // path of the program; empty: there is none
	Port    int    // of its balancer, on the loopback address
	// Swap and Cgroup1 say that kubelet is configured to work with them.
	Swap, Cgroup1 bool
}

// kubeletPort is the port on which API servers reach a kubelet.
const kubeletPort = 10250

// FindKubelet returns the path of this machine's kubelet; empty: there is none.
func FindKubelet() string {
	for _, name := range []string{"kubelet", "/opt/hactl/kube/kubelet"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

// worker has the facts for the checks of workers.
type worker struct {
	cfg      WorkerConfig
	kubelet  Program
	forwards bool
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
	lookAtPorts(ctx, f.Ports)
	w := worker{cfg: cfg}
	if cfg.Kubelet != "" {
		w.kubelet = lookProgram(ctx, cfg.Kubelet, true)
	}
	if text, err := os.ReadFile("/proc/sys/net/ipv4/ip_forward"); err == nil {
		w.forwards = strings.TrimSpace(string(text)) == "1"
	}
	r = &Report{Passed: []string{}, NotChecked: []NotChecked{}}
	r.judge(&f, w.checks(), ignore)
	return r, w.kubelet.Version
}

func (w worker) checks() []check {
	return []check{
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
	case w.cfg.Kubelet == "":
		v.Add(Error, "install Kubernetes' package kubelet, or put the binary into /usr/local/bin", "there is no kubelet on this machine")
	case w.kubelet.Err != nil:
		v.Add(Error, "install it again", "%v", w.kubelet.Err)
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
	if !w.forwards {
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
