package config

import (
	"cmp"
	"path"
	"strings"
	"time"
)

// The names of the built-in add-ons, which are also their keys below addons.
const (
	AddonNetwork    = "network"
	AddonKubeProxy  = "kube-proxy"
	AddonDNS        = "dns"
	AddonMetrics    = "metrics"
	AddonLogging    = "logging"
	AddonMonitoring = "monitoring"

	AddonStorage      = "storage"
	AddonLoadBalancer = "loadBalancer"
	AddonIngress      = "ingress"
)

// AddonNames returns the names of the built-in add-ons, each after those that it needs.
func AddonNames() []string {
	return []string{AddonKubeProxy, AddonNetwork, AddonDNS, AddonMetrics, AddonStorage, AddonLoadBalancer, AddonIngress, AddonLogging, AddonMonitoring}
}

// Addons configures the built-in add-ons. One with settings of its own has a type that embeds
// Addon. Every field in here is tagged omitdefault; see Marshal.
type Addons struct {
	Network    PodNetwork `yaml:"network,omitdefault"`
	KubeProxy  Addon      `yaml:"kube-proxy,omitdefault"`
	DNS        DNS        `yaml:"dns,omitdefault"`
	Metrics    Addon      `yaml:"metrics,omitdefault"`
	Logging    Logging    `yaml:"logging,omitdefault"`
	Monitoring Monitoring `yaml:"monitoring,omitdefault"`

	Storage      LocalStorage    `yaml:"storage,omitdefault"`
	LoadBalancer ServiceBalancer `yaml:"loadBalancer,omitdefault"`
	Ingress      Ingress         `yaml:"ingress,omitdefault"`

	// Own are the user's add-ons, in the order of the file. No file that hactl writes has them.
	Own []OwnAddon `yaml:"-"`
}

// Addon is what every built-in add-on has.
type Addon struct {
	Enabled bool    `yaml:"enabled,omitdefault"`
	Patches []Patch `yaml:"patches,omitdefault"` // applied in order
}

// PodNetwork configures flannel and kube-network-policies.
type PodNetwork struct {
	Addon
	OpenVXLAN bool `yaml:"openVXLAN,omitdefault"` // nodes take VXLAN from anyone
}

// Filtered reports whether nodes take VXLAN only from each other.
func (n PodNetwork) Filtered() bool { return n.Enabled && !n.OpenVXLAN }

// LocalStorage configures the add-on that makes volumes of directories on the nodes.
type LocalStorage struct {
	Addon
	Path string `yaml:"path,omitdefault"` // see Dir
	// KeepDeleted is how long a volume outlasts its claim; 0: it does not.
	KeepDeleted time.Duration `yaml:"keepDeleted,omitdefault"`
	Backup      VolumeBackup  `yaml:"backup,omitdefault"`
}

// Tended reports whether hactl looks after the volumes, besides the provisioner.
func (s LocalStorage) Tended() bool { return s.KeepDeleted > 0 || s.Backup.On() }

// Dir returns the directory on each node in which new volumes are made.
func (s LocalStorage) Dir() string { return path.Clean(cmp.Or(s.Path, "/opt/local-path-provisioner")) }

func (k *checker) localStorage(s LocalStorage) {
	if s.KeepDeleted < 0 {
		k.bad("addons.storage.keepDeleted", s.KeepDeleted, "must be a duration such as 7d")
	}
	const at = "addons.storage.path"
	if dir := s.Dir(); !path.IsAbs(dir) || dir == "/" || !plainPath.MatchString(dir) {
		k.bad(at, s.Path, "must be the absolute path of a directory below /, of letters, digits and - _ .")
	}
	for _, own := range []string{"/etc/hactl", "/opt/hactl", "/var/lib/hactl", "/var/lib/kubelet", "/var/lib/containerd", "/run", "/tmp"} {
		if strings.HasPrefix(s.Dir()+"/", own+"/") {
			k.bad(at, s.Path, "is in %s, which hactl reset or a reboot may empty: choose another directory", own)
		}
	}
}

// idleProtection warns of settings that protect less than they seem to.
func (k *checker) idleProtection(s LocalStorage, b Backup) {
	reach := max(b.Every.Hours()*float64(b.Keep), float64(b.Hourly), 24*float64(b.Daily), 7*24*float64(b.Weekly))
	if s.Tended() && !s.Enabled {
		k.bad("addons.storage", "", "it is off, so it makes no volumes to keep or to copy: add enabled: true")
	} else if s.KeepDeleted.Hours() > reach {
		k.bad("addons.storage.keepDeleted", formatDuration(s.KeepDeleted),
			"hactl undelete also needs a backup that is as old: add daily: %.0f below etcd.backup", s.KeepDeleted.Hours()/24+1)
	}
}

// ByName returns the built-in add-on with the name; nil if there is none.
func (a *Addons) ByName(name string) *Addon {
	return map[string]*Addon{
		AddonNetwork:    &a.Network.Addon,
		AddonKubeProxy:  &a.KubeProxy,
		AddonDNS:        &a.DNS.Addon,
		AddonMetrics:    &a.Metrics,
		AddonLogging:    &a.Logging.Addon,
		AddonMonitoring: &a.Monitoring.Addon,

		AddonStorage:      &a.Storage.Addon,
		AddonLoadBalancer: {a.LoadBalancer.On(), a.LoadBalancer.Patches}, // a copy
		AddonIngress:      &a.Ingress.Addon,
	}[name]
}

// Enabled returns the names of the add-ons that are on, in the order of AddonNames.
func (a *Addons) Enabled() []string {
	var names []string
	for _, name := range AddonNames() {
		if a.ByName(name).Enabled {
			names = append(names, name)
		}
	}
	return names
}

// Patch changes one object of a built-in add-on.
type Patch struct {
	Target PatchTarget `yaml:"target"`
	// Patch is YAML or JSON: a mapping is a strategic merge patch, a list is a JSON patch (RFC 6902).
	Patch string `yaml:"patch"`
}

// PatchTarget names an object of an add-on.
type PatchTarget struct {
	Kind string `yaml:"kind"`
	Name string `yaml:"name"`
}

// EssentialAddons returns the built-in add-ons without which running pods fail.
func EssentialAddons() []string { return []string{AddonKubeProxy, AddonNetwork, AddonDNS} }
