package config

// The names of the built-in add-ons, which are also their keys below addons.
const (
	AddonNetwork    = "network"
	AddonKubeProxy  = "kube-proxy"
	AddonDNS        = "dns"
	AddonMetrics    = "metrics"
	AddonLogging    = "logging"
	AddonMonitoring = "monitoring"
)

// AddonNames returns the names of the built-in add-ons, each after those that it needs.
func AddonNames() []string {
	return []string{AddonKubeProxy, AddonNetwork, AddonDNS, AddonMetrics, AddonLogging, AddonMonitoring}
}

// Addons configures the built-in add-ons. One with settings of its own has a type that embeds
// Addon. Every field in here is tagged omitdefault; see Marshal.
type Addons struct {
	Network    Addon      `yaml:"network,omitdefault"`
	KubeProxy  Addon      `yaml:"kube-proxy,omitdefault"`
	DNS        DNS        `yaml:"dns,omitdefault"`
	Metrics    Addon      `yaml:"metrics,omitdefault"`
	Logging    Logging    `yaml:"logging,omitdefault"`
	Monitoring Monitoring `yaml:"monitoring,omitdefault"`
}

// Addon is what every built-in add-on has.
type Addon struct {
	Enabled bool    `yaml:"enabled,omitdefault"`
	Patches []Patch `yaml:"patches,omitdefault"` // applied in order
}

// ByName returns the built-in add-on with the name; nil if there is none.
func (a *Addons) ByName(name string) *Addon {
	return map[string]*Addon{
		AddonNetwork:    &a.Network,
		AddonKubeProxy:  &a.KubeProxy,
		AddonDNS:        &a.DNS.Addon,
		AddonMetrics:    &a.Metrics,
		AddonLogging:    &a.Logging.Addon,
		AddonMonitoring: &a.Monitoring.Addon,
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
