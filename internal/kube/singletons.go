package kube

import (
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// Singleton returns the command line of the named singleton on master: that of Scheduler or
// ControllerManager, or the configured command.
func Singleton(l layout.Layout, c *config.Cluster, master, name string) ([]string, error) {
	switch name {
	case config.KubeScheduler:
		return Scheduler(l, c, master)
	case config.KubeControllerManager:
		return ControllerManager(l, c, master)
	}
	for _, s := range c.Singletons {
		if s.Name == name && len(s.Command) > 0 {
			return slices.Clone(s.Command), nil
		}
	}
	return nil, fmt.Errorf("command line of %s: the configuration has no singleton with that name and a command", name)
}

// Scheduler returns the command line of kube-scheduler on master. It has no leader election:
// podmaster runs it once in the cluster.
func Scheduler(l layout.Layout, c *config.Cluster, master string) ([]string, error) {
	h, err := on(l, c, master, config.KubeScheduler)
	if err != nil {
		return nil, err
	}
	f := h.scheduler()
	f.override(extraArgs(c, config.KubeScheduler))
	return f.argv(h.program(config.KubeScheduler)), nil
}

func (h host) scheduler() (f flags) {
	h.singleton(&f, "scheduler", config.SchedulerPort)
	return f
}

// ControllerManager returns the command line of kube-controller-manager on master. It has no
// leader election: podmaster runs it once in the cluster.
func ControllerManager(l layout.Layout, c *config.Cluster, master string) ([]string, error) {
	h, err := on(l, c, master, config.KubeControllerManager)
	if err != nil {
		return nil, err
	}
	f := h.controllerManager()
	f.override(extraArgs(c, config.KubeControllerManager))
	return f.argv(h.program(config.KubeControllerManager)), nil
}

func (h host) controllerManager() (f flags) {
	c := h.cluster
	h.singleton(&f, "controller-manager", config.ControllerManagerPort)
	// All default controllers, and the two for the bootstrap tokens with which workers join.
	f.list("controllers", "*", "bootstrapsigner", "tokencleaner")
	f.bool("use-service-account-credentials", true)
	f.set("cluster-name", c.Name)
	f.set("cluster-cidr", c.Kubernetes.ClusterCIDR)
	f.bool("allocate-node-cidrs", true)
	f.set("service-cluster-ip-range", c.Kubernetes.ServiceCIDR)
	f.set("root-ca-file", h.pki("ca.crt"))
	f.set("service-account-private-key-file", h.pki("sa.key"))
	if !pki.HasExternalKey(h.PKI(), "ca.key") { // otherwise the key's owner also signs for nodes
		f.set("cluster-signing-cert-file", h.pki(pki.SignerFile))
		f.set("cluster-signing-key-file", h.pki("ca.key"))
	}
	// The controller manager creates this directory, so it has to be below the root.
	f.set("flex-volume-plugin-dir", h.Under("/usr/libexec/kubernetes/kubelet-plugins/volume/exec"))
	f.int("terminated-pod-gc-threshold", 1000) // the default of 12500 would fill etcd with dead pods
	return f
}

// singleton sets the flags that both have in common: their credentials, their address, and no
// leader election.
func (h host) singleton(f *flags, who string, port int) {
	kubeconfig := h.Kubeconfig(who)
	f.set("kubeconfig", kubeconfig)
	f.set("authentication-kubeconfig", kubeconfig)
	f.set("authorization-kubeconfig", kubeconfig)
	// With both files it does not have to read them from the cluster, so that a take-over does not
	// wait for that.
	f.set("client-ca-file", h.pki("ca.crt"))
	f.set("requestheader-client-ca-file", h.pki("front-proxy-ca.crt"))
	f.set("requestheader-allowed-names", "front-proxy-client")
	// If it had to create its own key, that would take most of its start, and sometimes seconds.
	f.set("tls-cert-file", h.pki(who+".crt"))
	f.set("tls-private-key-file", h.pki(who+".key"))
	f.bool("leader-elect", false)
	f.set("bind-address", h.master.MetricsAddress())
	f.int("secure-port", port)
	f.tls()
	f.emulate(h.cluster.Kubernetes.Emulation.Controllers)
}

func extraArgs(c *config.Cluster, name string) map[string]string {
	for _, s := range c.Singletons {
		if s.Name == name {
			return s.ExtraArgs
		}
	}
	return nil
}
