package config

import "slices"

// The values of the fields of Security.
const (
	Strict = "strict" // the default of a new cluster
	Legacy = "legacy" // the default of a cluster that was adopted, or created by a release without these fields
)

// Security chooses between a safe behaviour and the one of earlier releases, on which a running cluster may depend. The
// default of an empty field depends on how the cluster began, which master.SecurityOf knows.
type Security struct {
	// ConfigMaps is Strict if only cluster administrators may write the ConfigMaps that machines follow.
	ConfigMaps string `yaml:"configMaps,omitempty"`
	// Singletons is Strict if users' singletons and hooks are kept from the cluster's keys.
	Singletons string `yaml:"singletons,omitempty"`
}

func (k *checker) security(s Security) {
	for _, f := range []struct{ name, value string }{{"configMaps", s.ConfigMaps}, {"singletons", s.Singletons}} {
		if !slices.Contains([]string{"", Strict, Legacy}, f.value) {
			k.bad("security."+f.name, f.value, "must be %s or %s", Strict, Legacy)
		}
	}
}
