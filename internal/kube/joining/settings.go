package joining

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/proxy"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube/images"
)

// KeySettings is the key of the Settings in ConfigMap. It is missing if there are none.
const KeySettings = "settings.json"

// Settings are what a machine must know of cluster.yaml to prepare itself as a node.
type Settings struct {
	Ranges  []netip.Prefix `json:"ranges"` // one for each family of the pods' addresses, the primary one first
	Domain  string         `json:"domain"`
	Pause   string         `json:"pause"`            // the sandbox image
	Mirror  string         `json:"mirror,omitempty"` // as images.mirror
	Network bool           `json:"network"`          // the pod network is the built-in one
	// Complete says that kube-proxy and DNS are built in, too, so that a node can check its network.
	Complete bool      `json:"complete"`
	Machines []Machine `json:"machines,omitempty"`
	// NFTables says that the built-in kube-proxy runs, and demands a kernel for its mode nftables.
	NFTables bool `json:"nftables,omitempty"`
	// Service is where pods reach the API, and Pods are their ranges, if the node's balancer is to serve them.
	Service netip.AddrPort `json:"service,omitzero"`
	Pods    []netip.Prefix `json:"pods,omitempty"`
	// FilterVXLAN says that nodes take VXLAN only from each other.
	FilterVXLAN bool `json:"filterVXLAN,omitempty"`
	// Volumes is addons.storage.path.
	Volumes string `json:"volumes,omitempty"`
	// VolumeAgent says that nodes run hactl-volumes.
	VolumeAgent bool `json:"volumeAgent,omitempty"`
	// ShutdownGrace is kubernetes.shutdownGracePeriod. Graceful says that it is set, which is all that 0.4.0 reads and records.
	ShutdownGrace time.Duration `json:"shutdownGrace,omitempty"`
	Graceful      bool          `json:"graceful,omitempty"`
	// Fence says that nodeFailover is fence, so that nodes run a fencer.
	Fence bool `json:"fence,omitempty"`
	// Cloud says that cloudProvider is external.
	Cloud bool `json:"cloud,omitempty"`
	// These are as in images. Only the paths of files are published, never their content.
	Mirrors         map[string][]string `json:"mirrors,omitempty"`
	NoFallback      bool                `json:"noFallback,omitempty"`
	CAFile          string              `json:"caFile,omitempty"`
	CredentialsFile string              `json:"credentialsFile,omitempty"`
	Proxy           proxy.Config        `json:"proxy,omitzero"`
	config.Tuning                       // of all nodes
}

// KubeletFields returns the fields of KubeletConfiguration that follow from other settings. The user's own replace them. s may be nil.
func (s *Settings) KubeletFields() map[string]any {
	fields := map[string]any{}
	if s == nil {
		return fields
	}
	if s.Domain != "" && s.Domain != config.DefaultClusterDomain {
		fields["clusterDomain"] = s.Domain
	}
	return fields
}

// Images returns where the node gets images.
func (s Settings) Images() config.Images {
	return config.Images{Mirror: s.Mirror, Mirrors: s.Mirrors, NoFallback: s.NoFallback, CAFile: s.CAFile, CredentialsFile: s.CredentialsFile}
}

// Machine is a node that cluster.yaml names.
type Machine struct {
	Name          string            `json:"name"`
	Addresses     string            `json:"addresses,omitempty"` // as the kubelet's --node-ip
	Labels        map[string]string `json:"labels,omitempty"`
	Taints        []string          `json:"taints,omitempty"` // KEY[=VALUE]:EFFECT
	config.Tuning                   // its own
}

// The labels of masters. The first one is also the key of their taint.
const (
	ControlPlane   = "node-role.kubernetes.io/control-plane"
	notLoadBalance = "node.kubernetes.io/exclude-from-external-load-balancers"
)

// anyKernel matches a patch after which kube-proxy does not, or may not, check the kernel's version.
var anyKernel = regexp.MustCompile(`proxy-mode\W+(iptables|ipvs)|--config[^-]|KUBE_PROXY_NFTABLES_SKIP_KERNEL_VERSION_CHECK`)

// SettingsOf returns the settings of a cluster. They are nil for a hactl/v1alpha1 cluster that uses none
// of the fields for nodes: its administrator prepares them.
func SettingsOf(c *config.Cluster) *Settings {
	k, on := c.Kubernetes, func(name string) bool { return c.Addons.ByName(name).Enabled }
	s := &Settings{
		Ranges: k.PodRanges(), Domain: k.ClusterDomain, Pause: images.Pause, Mirror: c.Images.Mirror,
		Network: on(config.AddonNetwork), Complete: on(config.AddonNetwork) && on(config.AddonKubeProxy) && on(config.AddonDNS),
		Mirrors: c.Images.Mirrors, NoFallback: c.Images.NoFallback, Proxy: c.ProxyConfig(),
		CAFile: config.OnMachine(c.Images.CAFile), CredentialsFile: config.OnMachine(c.Images.CredentialsFile),
	}
	s.Volumes, s.VolumeAgent = c.Addons.Storage.Path, c.Addons.Storage.Tended()
	s.ShutdownGrace, s.Graceful = k.ShutdownGracePeriod, k.ShutdownGracePeriod > 0
	s.Tuning, s.Cloud = c.Tuning, c.HasCloud()
	s.FilterVXLAN = c.Addons.Network.Filtered()
	s.Fence = c.Failover() == config.FailoverFence
	s.NFTables = on(config.AddonKubeProxy) &&
		!slices.ContainsFunc(c.Addons.KubeProxy.Patches, func(p config.Patch) bool { return anyKernel.MatchString(p.Patch) })
	if ip, err := k.ServiceIP(); err == nil && c.PodAccess() == config.PodsBalancer {
		s.Service, s.Pods = netip.AddrPortFrom(ip, 443), k.PodRanges()
	}
	if len(s.Ranges) == 0 { // the network plugin assigns addresses
		s.Ranges = k.ServiceRanges()
	}
	if c.MastersAreNodes() {
		for _, m := range c.Masters {
			s.Machines = append(s.Machines, MasterMachine(m, c.MastersAsNodes))
		}
	}
	for _, w := range c.Workers {
		s.Machines = append(s.Machines, Machine{w.Name, w.NodeIP(), maps.Clone(w.Labels), slices.Clone(w.Taints), w.Tuning})
	}
	if c.APIVersion != config.V1 && !c.MastersAreNodes() && !s.asksForAnything() {
		return nil
	}
	return s
}

// asksForAnything reports whether s has more than what every cluster has. So a new field cannot be overlooked.
func (s Settings) asksForAnything() bool {
	if len(s.Ranges) == 1 {
		s.Ranges = nil
	}
	if s.Proxy.URL == "" {
		s.Proxy = proxy.Config{}
	}
	s.Domain, s.Pause, s.Volumes = "", "", ""
	mine, _ := json.Marshal(s) // unlike a comparison, this takes an empty map for none
	plain, _ := json.Marshal(Settings{})
	return !bytes.Equal(mine, plain)
}

// MasterMachine returns a master as a node. Only a tainted one is hidden from external load balancers,
// which would otherwise have no node at all in a cluster of masters.
func MasterMachine(m config.Master, as config.MasterNodes) Machine {
	machine := Machine{Name: strings.ToLower(m.Name), Addresses: m.NodeIP(), Labels: map[string]string{ControlPlane: ""}, Tuning: m.Tuning}
	if as == config.MastersTainted {
		machine.Labels[notLoadBalance], machine.Taints = "", []string{ControlPlane + ":NoSchedule"}
	}
	maps.Copy(machine.Labels, m.Labels)
	machine.Taints = append(machine.Taints, m.Taints...)
	return machine
}

// ReadSettings returns the settings in the data of ConfigMap; nil if there are none.
func ReadSettings(data map[string]string) (s *Settings, err error) {
	text, ok := data[KeySettings]
	if !ok {
		return nil, nil
	}
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return nil, fmt.Errorf("%s in ConfigMap kube-system/%s: %w", KeySettings, ConfigMap, err)
	}
	return s, nil
}

// Machine returns the machine with a name. s may be nil.
func (s *Settings) Machine(name string) (Machine, bool) {
	if s != nil {
		if i := slices.IndexFunc(s.Machines, func(m Machine) bool { return m.Name == name }); i >= 0 {
			return s.Machines[i], true
		}
	}
	return Machine{}, false
}

// TuningOf returns the settings of a node's kubelet and kernel. s may be nil.
func (s *Settings) TuningOf(node string) config.Tuning {
	if s == nil {
		return config.Tuning{}
	}
	m, _ := s.Machine(node)
	return s.With(m.Tuning)
}

// For returns the part of s that a node follows by itself. That leaves out its tuning, which must not reach all nodes at once.
func (s Settings) For(node string) *Settings {
	m, named := s.Machine(node)
	s.Machines, s.NFTables, s.Tuning = nil, false, config.Tuning{}
	if named {
		s.Machines = []Machine{{Name: m.Name, Addresses: m.Addresses, Taints: m.Taints}}
	}
	return &s
}
