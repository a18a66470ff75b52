package config

import (
	"net/netip"
	"slices"
	"time"
)

// The apiVersions and the kind that this hactl reads and writes. Both versions have the same fields.
const (
	V1       = "hactl/v1"       // by default a whole cluster
	V1Alpha1 = "hactl/v1alpha1" // by default only a control plane
	Kind     = "Cluster"
)

// The two singletons that hactl can run without a command.
const (
	KubeScheduler         = "kube-scheduler"
	KubeControllerManager = "kube-controller-manager"
)

// DefaultTokenFile is the default of token.file.
const DefaultTokenFile = "/etc/hactl/token"

// DefaultTTL is a singleton's default TTL: the shortest that survives the loss of etcd's leader
// (an election of 1s, twice) with a margin.
const DefaultTTL = 3 * time.Second

// defaultModes are an API server's default authorizers.
var defaultModes = []string{"Node", "RBAC"}

// DefaultV1 is like Default, with the defaults of V1 for IPv4 masters without workers.
func DefaultV1() *Cluster {
	c := Default()
	c.APIVersion, c.MastersAsNodes, c.Kubernetes.Version = V1, MastersSchedulable, "v1.37.3"
	for _, name := range []string{AddonNetwork, AddonKubeProxy, AddonDNS, AddonMetrics} {
		c.Addons.ByName(name).Enabled = true
	}
	return c
}

// defaults returns the defaults for c's format and machines. An unknown format, which is a fault,
// has those of V1Alpha1.
func (c *Cluster) defaults() *Cluster {
	if c.APIVersion != V1 {
		return Default()
	}
	d := DefaultV1()
	if len(c.Workers) > 0 {
		d.MastersAsNodes = MastersTainted
	}
	if len(c.Masters) > 0 {
		if a, _ := netip.ParseAddr(c.Masters[0].Address); a.Is6() { // API servers need a service range of their own family
			d.Kubernetes.ServiceCIDR, d.Kubernetes.ClusterCIDR = "fd00:10:96::/112", "fd00:10:244::/56"
		}
	}
	return d
}

// Default returns a cluster with all defaults of V1Alpha1, but without what only the user can know: its name
// and masters. It does not pass Validate without them.
func Default() *Cluster {
	return &Cluster{
		APIVersion: V1Alpha1,
		Kind:       Kind,
		Token:      Token{File: DefaultTokenFile},
		FrontDoor:  FrontDoor{Port: 6443},
		Supervisor: SupervisorSystemd,
		Kubernetes: Kubernetes{
			Version:       "v1.36.3",
			BinDir:        "/opt/hactl/kube",
			ServiceCIDR:   "10.96.0.0/16",
			ClusterCIDR:   "10.244.0.0/16",
			ClusterDomain: DefaultClusterDomain,

			SchedulerStandby: StandbyAuto,
		},
		APIServer: APIServer{Port: 6444, AuthorizationModes: slices.Clone(defaultModes), Egress: Egress{Mode: EgressAuto, Port: 8132}},
		Singletons: []Singleton{
			{Name: KubeScheduler, TTL: DefaultTTL},
			{Name: KubeControllerManager, TTL: DefaultTTL},
		},
		Etcd: Etcd{
			Heartbeat: 100 * time.Millisecond,
			Election:  time.Second,
			Quota:     8 << 30,
			Backup:    Backup{Every: time.Hour, Keep: 48, To: []string{"dir:///var/backups/hactl"}},
		},
		LoadBalancer: LoadBalancer{Check: Check{Every: 500 * time.Millisecond, Timeout: time.Second, Rise: 1, Fall: 2}},
		Agent:        Agent{Port: 9443, GossipPort: 7946, JoinPort: 7947},
		Watchdog: Watchdog{
			Every: time.Second, Timeout: 2 * time.Second, Fall: 3, Window: 10 * time.Minute, Budget: 5, ClusterBudget: 10, Reboot: RebootNever,
			Limits: Limits{
				Hold: 5 * time.Minute, Files: 90, DiskFree: 10,
				// An API server's needs grow with the cluster, so no limit is right for all.
				Etcd:         Limit{Memory: 8 << 30, Goroutines: 200_000},
				LoadBalancer: Limit{Memory: 2 << 30, Goroutines: 50_000},
				Podmaster:    Limit{Memory: 512 << 20, Goroutines: 5000},
			},
		},
	}
}

// newElement returns a new list element, or the target of a pointer, with its defaults.
func (d *decoder) newElement(sample any) any {
	switch sample.(type) {
	case Singleton:
		return Singleton{TTL: DefaultTTL}
	case OIDC:
		return OIDC{UsernameClaim: "sub", UsernamePrefix: "oidc:", GroupsPrefix: "oidc:"}
	default:
		return sample
	}
}
