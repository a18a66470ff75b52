package config

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/lenient"
)

// Cluster is the whole configuration of a cluster: one file, the same on every master.
type Cluster struct {
	APIVersion string `yaml:"apiVersion"` // V1 or V1Alpha1, which only differ in their defaults
	Kind       string `yaml:"kind"`       // Cluster
	// Name is the cluster's name. It is part of certificates, of etcd's cluster token and of the
	// gossip label, so that clusters never mix.
	Name  string `yaml:"name"`
	Token Token  `yaml:"token"`
	SSH   SSH    `yaml:"ssh,omitempty"` // only read on the administrator's machine
	// Masters are all machines of the control plane. Set either Masters or Discovery.
	Masters   []Master   `yaml:"masters,omitempty"`
	Discovery *Discovery `yaml:"discovery,omitempty"`
	Workers   []Worker   `yaml:"workers,omitempty"`
	// MastersAsNodes defaults to none with V1Alpha1. With V1 it defaults to tainted if there are
	// Workers, else to schedulable.
	MastersAsNodes MasterNodes `yaml:"mastersAsNodes,omitdefault"`
	Tuning                     // of all nodes
	CloudProvider  string      `yaml:"cloudProvider,omitempty"` // CloudExternal; empty: none
	NodeFailover   string      `yaml:"nodeFailover,omitempty"`  // empty: as Cluster.Failover says
	// FenceHook is a command that turns a silent node's power off.
	FenceHook []string `yaml:"fenceHook,omitempty"`
	// Supervisor is what runs Kubernetes' components on the masters: SupervisorSystemd (the default) or SupervisorKubelet.
	Supervisor   string       `yaml:"supervisor,omitdefault"`
	Addons       Addons       `yaml:"addons,omitdefault"`
	Images       Images       `yaml:"images,omitempty"`
	Proxy        Proxy        `yaml:"proxy,omitempty"`
	Security     Security     `yaml:"security,omitempty"`
	FrontDoor    FrontDoor    `yaml:"frontDoor"`
	Kubernetes   Kubernetes   `yaml:"kubernetes"`
	APIServer    APIServer    `yaml:"apiServer"`
	Singletons   []Singleton  `yaml:"singletons"`
	Etcd         Etcd         `yaml:"etcd"`
	LoadBalancer LoadBalancer `yaml:"loadBalancer"`
	Agent        Agent        `yaml:"agent"`
	Watchdog     Watchdog     `yaml:"watchdog"`
}

// Token is the file with the token.
type Token struct {
	File string `yaml:"file"` // default /etc/hactl/token
}

// Master is one machine of the control plane.
type Master struct {
	Name    string `yaml:"name"`    // a host name, unique
	Address string `yaml:"address"` // an IP address that the other masters reach, unique
	// SecondAddress is its address of the other family, if it is a node of a dual-stack cluster.
	SecondAddress string `yaml:"secondAddress,omitempty"`
	// Spare: this master is not a member of etcd until it replaces a lost one. Like the fields of
	// Backup, it is omitted by Marshal if it is not set.
	Spare bool `yaml:"spare,omitempty"`
	// Labels, Taints and Tuning are as for a Worker, if it is a node.
	Labels map[string]string `yaml:"labels,omitempty"`
	Taints []string          `yaml:"taints,omitempty"`
	Tuning
	SSH SSH `yaml:"ssh,omitempty"` // where it differs from the cluster's
}

// Seats is the number of masters that should be etcd members: those that are not configured as
// spares. Which machines are members depends on which ones were lost, not on the configuration.
func (c *Cluster) Seats() int {
	n := 0
	for _, m := range c.Masters {
		if !m.Spare {
			n++
		}
	}
	return n
}

// HasSpares reports whether there are more masters than etcd members.
func (c *Cluster) HasSpares() bool { return c.Seats() < len(c.Masters) }

// FrontDoor is the address that clients use, which leads to a load balancer.
type FrontDoor struct {
	Host string   `yaml:"host"` // empty: each master's own balancer
	Port int      `yaml:"port"` // default 6443
	SANs []string `yaml:"sans"` // further names and addresses for the API servers' certificates
	// Virtual means that Host is an address that something moves between the masters, like
	// keepalived, so every master's balancer also listens there. As with Backup, Marshal omits it
	// unless it is set.
	Virtual bool `yaml:"virtual,omitempty"`
	// AllAddresses means that a master's balancer listens on every address of its machine, as kubeadm's API
	// server does.
	AllAddresses bool `yaml:"allAddresses,omitempty"`
	// VIP is an address that hactl moves, or an IPv4 and an IPv6 address with a comma between them.
	VIP          string   `yaml:"vip,omitempty"`
	VIPInterface string   `yaml:"vipInterface,omitempty"` // empty: the one in VIP's subnet
	VIPHooks     VIPHooks `yaml:"vipHooks,omitempty"`
}

// Kubernetes is the version of Kubernetes, the path of its binaries, and the cluster's networks.
type Kubernetes struct {
	Version string `yaml:"version"` // default: the machine's (see LoadOn), else v1.37.3, or v1.36.3 with V1Alpha1
	BinDir  string `yaml:"binDir"`  // default /opt/hactl/kube
	// With dual stack, ServiceCIDR and ClusterCIDR have two ranges each, with a comma between them.
	ServiceCIDR   string `yaml:"serviceCIDR"`               // default 10.96.0.0/16
	ClusterCIDR   string `yaml:"clusterCIDR"`               // for pods; default 10.244.0.0/16
	ClusterDomain string `yaml:"clusterDomain,omitdefault"` // default cluster.local
	// SchedulerStandby is what the masters do that wait for the scheduler's lease; default StandbyAuto.
	SchedulerStandby string `yaml:"schedulerStandby,omitdefault"`
	// ShutdownGracePeriod is how long a node's shutdown waits for its pods, which then end for good; 0: they restart in place.
	ShutdownGracePeriod time.Duration `yaml:"shutdownGracePeriod,omitempty"`

	Emulation Emulation `yaml:"-"` // the machine's; no file sets it
}

// OldKubelets is how many minor releases a kubelet may be older than the API servers.
const OldKubelets = 3

// Minor returns 36 for v1.36.3, and 0 for an invalid version.
func (k Kubernetes) Minor() int {
	parts := strings.Split(k.Version, ".")
	if len(parts) < 2 {
		return 0
	}
	n, err := strconv.Atoi(parts[1])
	if err != nil {
		return 0
	}
	return n
}

// APIServer configures kube-apiserver.
type APIServer struct {
	Port int `yaml:"port"` // default 6444; the control-plane endpoint has 6443
	// AuthorizationModes are the authorizers in order; default Node, RBAC. ABAC needs
	// ABACPolicyFile. AuthorizationFile replaces them.
	AuthorizationModes []string `yaml:"authorizationModes,omitempty"`
	ABACPolicyFile     string   `yaml:"abacPolicyFile,omitempty"`
	TokenAuthFile      string   `yaml:"tokenAuthFile,omitempty"` // static tokens, CSV
	OIDC               *OIDC    `yaml:"oidc,omitempty"`
	// AuthenticationFile is an AuthenticationConfiguration of Kubernetes, instead of OIDC.
	// AuthorizationFile is an AuthorizationConfiguration.
	AuthenticationFile string            `yaml:"authenticationFile,omitempty"`
	AuthorizationFile  string            `yaml:"authorizationFile,omitempty"`
	Egress             Egress            `yaml:"egress,omitdefault"`
	PodAccess          string            `yaml:"podAccess,omitempty"` // empty: as Cluster.PodAccess says
	ExtraArgs          map[string]string `yaml:"extraArgs,omitempty"` // flag name without dashes → value; overrides hactl's
}

// OwnAuthorization is the AuthorizationConfiguration that replaces the modes; empty: there is
// none.
func (a APIServer) OwnAuthorization() string {
	return cmp.Or(a.ExtraArgs["authorization-config"], a.AuthorizationFile)
}

// Authorizers are the effective modes in order; nil if OwnAuthorization defines them.
func (a APIServer) Authorizers() []string {
	list, theirs := a.ExtraArgs["authorization-mode"]
	switch {
	case a.OwnAuthorization() != "":
		return nil
	case theirs:
		return strings.Split(list, ",")
	case len(a.AuthorizationModes) == 0:
		return slices.Clone(defaultModes)
	default:
		return a.AuthorizationModes
	}
}

// OIDC makes the API servers trust an OpenID Connect issuer.
type OIDC struct {
	IssuerURL      string `yaml:"issuerURL"`
	ClientID       string `yaml:"clientID"`
	CAFile         string `yaml:"caFile,omitempty"`
	UsernameClaim  string `yaml:"usernameClaim,omitempty"`  // default sub
	UsernamePrefix string `yaml:"usernamePrefix,omitempty"` // default oidc:
	GroupsClaim    string `yaml:"groupsClaim,omitempty"`
	GroupsPrefix   string `yaml:"groupsPrefix,omitempty"` // default oidc:
}

// Singleton is a program that runs once in the whole cluster, under podmaster. hactl can run
// kube-scheduler and kube-controller-manager by name; all others need Command.
type Singleton struct {
	Name      string            `yaml:"name"`
	TTL       time.Duration     `yaml:"ttl"` // default 3s
	Command   []string          `yaml:"command,omitempty"`
	HealthURL string            `yaml:"healthURL,omitempty"`
	ExtraArgs map[string]string `yaml:"extraArgs,omitempty"` // kube-scheduler and kube-controller-manager only
}

// Etcd configures the embedded members.
type Etcd struct {
	Heartbeat time.Duration `yaml:"heartbeat"` // default 100ms; 0.5 to 1.5 times the round trip between masters
	Election  time.Duration `yaml:"election"`  // default 1s; at least 5 times Heartbeat
	Quota     Size          `yaml:"quota"`     // default 8Gi, etcd's suggested ceiling
	Backup    Backup        `yaml:"backup"`
	// Defrag is the unused share of its file at which a member is defragmented, such as 50% (the
	// default), or never. Like the fields of Backup, it is omitted by Marshal if it is not set.
	Defrag string `yaml:"defrag,omitempty"`
	// ReplaceAfter is how long a master must be lost before a spare replaces it automatically;
	// default 0: never. Marshal omits it then.
	ReplaceAfter time.Duration `yaml:"replaceAfter,omitempty"`
	// Disable turns some of hactl's additions to etcd off, and Stock all of them; see Uses. Marshal
	// omits them if they are not set.
	Disable []Addition `yaml:"disable,omitempty"`
	Stock   bool       `yaml:"stock,omitempty"`
}

// DefragNever is the value of Etcd.Defrag that turns it off.
const DefragNever = "never"

// DefragShare returns Defrag in percent; 0: never.
func (e Etcd) DefragShare() (int, error) {
	switch e.Defrag {
	case "":
		return 50, nil
	case DefragNever:
		return 0, nil
	}
	number, ok := strings.CutSuffix(e.Defrag, "%")
	n, err := strconv.Atoi(number)
	if !ok || err != nil || n < 10 || n > 90 {
		return 0, fmt.Errorf("want a share from 10%% to 90%%, or %s", DefragNever)
	}
	return n, nil
}

// Backup says when backups are made, where they go, and which are kept. Marshal omits fields that
// were added later if they are not set: masters with different versions of hactl must get the
// same text.
type Backup struct {
	Every time.Duration `yaml:"every"` // default 1h
	Keep  int           `yaml:"keep"`  // the number of newest ones to keep; default 48
	To    []string      `yaml:"to"`    // URLs; default dir:///var/backups/hactl
	// Continuous also stores every change between two backups, within seconds.
	Continuous bool `yaml:"continuous,omitempty"`
	// Hourly, Daily and Weekly additionally keep the newest backup of that many hours, days and
	// weeks; default 0.
	Hourly int `yaml:"hourly,omitempty"`
	Daily  int `yaml:"daily,omitempty"`
	Weekly int `yaml:"weekly,omitempty"`
	// Recipients are public keys of age. Their owners can open the backups, besides the cluster's
	// own recovery key.
	Recipients []string `yaml:"recipients,omitempty"`
	// Rehearse is how often the newest backup gets a test restore: a duration, or never; default
	// 24h.
	Rehearse string `yaml:"rehearse,omitempty"`
	S3       S3     `yaml:"s3,omitempty"`
}

// RehearseNever is the value of Backup.Rehearse that turns it off.
const RehearseNever = "never"

// TestRestoreEvery returns Rehearse as a duration; 0: never.
func (b Backup) TestRestoreEvery() (time.Duration, error) {
	switch b.Rehearse {
	case "":
		return 24 * time.Hour, nil
	case RehearseNever:
		return 0, nil
	default:
		return lenient.Duration(b.Rehearse)
	}
}

// S3 says how to reach the server for s3:// destinations.
type S3 struct {
	Endpoint string `yaml:"endpoint,omitempty"` // https://HOST[:PORT]; default Amazon's
	Region   string `yaml:"region,omitempty"`   // default: ask the server
	CAFile   string `yaml:"caFile,omitempty"`   // CA of the server's certificate, PEM
	Proxy    string `yaml:"proxy,omitempty"`    // http://HOST:PORT; default: the cluster's Proxy, else HTTPS_PROXY
	// Addressing says where the bucket's name goes: path (HOST/BUCKET) or host (BUCKET.HOST);
	// default: what the server is known to support.
	Addressing      string `yaml:"addressing,omitempty"`
	CredentialsFile string `yaml:"credentialsFile,omitempty"` // in the format of ~/.aws/credentials; default: the AWS environment variables
}

// The values of S3.Addressing.
const (
	S3PathStyle = "path"
	S3HostStyle = "host"
)

// LoadBalancer configures the balancer on every master.
type LoadBalancer struct {
	Check Check `yaml:"check"`
}

// Check is the health check of a backend.
type Check struct {
	Every   time.Duration `yaml:"every"`   // default 500ms
	Timeout time.Duration `yaml:"timeout"` // default 1s
	Rise    int           `yaml:"rise"`    // successful checks that make a backend ready; default 1
	Fall    int           `yaml:"fall"`    // failed checks that eject it; default 2
}

// Agent configures hactl agent.
type Agent struct {
	Port       int `yaml:"port"`       // API; default 9443
	GossipPort int `yaml:"gossipPort"` // memberlist; default 7946
	JoinPort   int `yaml:"joinPort"`   // for the rendezvous of machines with the token; default 7947
}

// Watchdog configures when hung processes are restarted.
type Watchdog struct {
	Every   time.Duration `yaml:"every"`   // between two probes of one process; default 1s
	Timeout time.Duration `yaml:"timeout"` // a probe that takes longer has failed; default 2s
	Fall    int           `yaml:"fall"`    // failed probes in a row that count as hung; default 3
	Window  time.Duration `yaml:"window"`  // the time to which Budget applies; default 10m
	Budget  int           `yaml:"budget"`  // restarts of one process within Window; default 5
	// ClusterBudget is how many restarts of API servers and etcd members all masters together may
	// do within Window; default 10.
	ClusterBudget int    `yaml:"clusterBudget"`
	Reboot        string `yaml:"reboot"` // never (default) or allowed: whether a host that cannot be repaired reboots
	Limits        Limits `yaml:"limits"`
}

// Limits say what the watchdog treats as a leak, and when it warns.
type Limits struct {
	Hold         time.Duration `yaml:"hold"`     // how long a limit must be exceeded; default 5m
	Files        int           `yaml:"files"`    // open files, as a percentage of the process's own limit; default 90, 0: no limit
	DiskFree     int           `yaml:"diskFree"` // free space, as a percentage, below which it warns; default 10, 0: never
	Etcd         Limit         `yaml:"etcd"`
	APIServer    Limit         `yaml:"apiServer"`
	LoadBalancer Limit         `yaml:"loadBalancer"`
	Podmaster    Limit         `yaml:"podmaster"`
}

// Limit is what the main process of a kind of unit may use; 0: no limit.
type Limit struct {
	Memory     Size `yaml:"memory"` // without mapped files such as etcd's database
	Goroutines int  `yaml:"goroutines"`
}

// The values of Watchdog.Reboot.
const (
	RebootNever   = "never"
	RebootAllowed = "allowed"
)
