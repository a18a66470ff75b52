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
}

func (k *checker) security(s Security) {
	if !slices.Contains([]string{"", Strict, Legacy}, s.ConfigMaps) {
		k.bad("security.configMaps", s.ConfigMaps, "must be %s or %s", Strict, Legacy)
	}
}
