package config

import (
	"fmt"
	"slices"
)

// Worker is a machine that only runs pods. A machine can also join without being listed.
type Worker struct {
	Name    string `yaml:"name"`    // the name of its Node
	Address string `yaml:"address"` // an IP address that the other nodes reach, unique
	// SecondAddress is its address of the other family, in a dual-stack cluster.
	SecondAddress string            `yaml:"secondAddress,omitempty"`
	Labels        map[string]string `yaml:"labels,omitempty"`
	Taints        []string          `yaml:"taints,omitempty"` // key[=value]:Effect, as for kubectl taint
	Tuning                          // over that of all nodes
	SSH           SSH               `yaml:"ssh,omitempty"` // where it differs from the cluster's
}

// WorkerByName returns the worker with the name.
func (c *Cluster) WorkerByName(name string) (Worker, bool) {
	i := slices.IndexFunc(c.Workers, func(w Worker) bool { return w.Name == name })
	if i < 0 {
		return Worker{}, false
	}
	return c.Workers[i], true
}

// NodeIP is the value of the kubelet's --node-ip on w: one address, or two with a comma.
func (w Worker) NodeIP() string { return nodeIP(w.Address, w.SecondAddress) }

// NodeIP is the value of the kubelet's --node-ip on m: one address, or two with a comma.
func (m Master) NodeIP() string { return nodeIP(m.Address, m.SecondAddress) }

func nodeIP(first, second string) string {
	if second == "" {
		return first
	}
	return first + "," + second
}

// MasterNodes says whether the masters are nodes, too.
type MasterNodes int

// The values of Cluster.MastersAsNodes.
const (
	MastersNone        MasterNodes = iota // they run no kubelet
	MastersTainted                        // they only run pods that tolerate the control plane's taint
	MastersSchedulable                    // they are ordinary nodes
)

var masterNodesWords = []string{"none", "tainted", "schedulable"}

// String is the word in cluster.yaml.
func (m MasterNodes) String() string {
	if m < 0 || int(m) >= len(masterNodesWords) {
		return fmt.Sprint(int(m))
	}
	return masterNodesWords[m]
}

// MarshalText returns String.
func (m MasterNodes) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText is the inverse of MarshalText.
func (m *MasterNodes) UnmarshalText(text []byte) error {
	i := slices.Index(masterNodesWords, string(text))
	if i < 0 {
		return fmt.Errorf("must be %s, %s or %s", MastersNone, MastersTainted, MastersSchedulable)
	}
	*m = MasterNodes(i)
	return nil
}

// CloudExternal is the only value of Cluster.CloudProvider, and of the kubelet's --cloud-provider.
const CloudExternal = "external"

// HasCloud reports whether a cloud controller describes the nodes.
func (c *Cluster) HasCloud() bool { return c.CloudProvider == CloudExternal }

// MastersAreNodes reports whether the masters run a kubelet.
func (c *Cluster) MastersAreNodes() bool { return c.MastersAsNodes != MastersNone }
