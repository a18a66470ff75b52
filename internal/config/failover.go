package config

import (
	"path/filepath"
	"slices"
	"strconv"
)

// FailoverLevel is how far the masters go when a node falls silent. Each level includes the one before.
type FailoverLevel int

// The levels of Cluster.NodeFailover.
const (
	FailoverOff     FailoverLevel = iota // only Kubernetes acts
	FailoverTraffic                      // the node's pods leave their Services
	FailoverEvict                        // pods that may run twice are replaced
	FailoverFence                        // the others are, too, once they have provably stopped
)

var failoverWords = []string{"off", "traffic", "evict", "fence"}

// With FailoverFence, masters and nodes vouch for nodes on these ports.
const (
	MasterWitnessPort = 8133
	NodeWitnessPort   = 8134
)

// String is the word in cluster.yaml.
func (l FailoverLevel) String() string { return failoverWords[l] }

// ParseFailoverLevel is the inverse of String. Any other word is FailoverOff.
func ParseFailoverLevel(word string) FailoverLevel {
	return FailoverLevel(max(slices.Index(failoverWords, word), 0))
}

// Failover returns the effective NodeFailover. The default is never written to a file, which an older release may read.
func (c *Cluster) Failover() FailoverLevel {
	switch {
	case c.IsPractice(): // it has the original's Nodes, whatever its file says
		return FailoverOff
	case c.NodeFailover == "" && c.APIVersion == V1:
		return FailoverTraffic
	}
	return ParseFailoverLevel(c.NodeFailover)
}

// DefaultToleration returns for how many seconds the API server lets a pod stay on an unreachable node, unless the pod says.
func (c *Cluster) DefaultToleration() int64 {
	if seconds, err := strconv.ParseInt(c.APIServer.ExtraArgs["default-unreachable-toleration-seconds"], 0, 64); err == nil {
		return seconds
	}
	return 300
}

// WitnessAddress is host:port where m's agent vouches for nodes.
func (m Master) WitnessAddress() string { return hostPort(m.Address, MasterWitnessPort) }

func (k *checker) failover(c *Cluster) {
	fence := ParseFailoverLevel(c.NodeFailover) == FailoverFence
	switch {
	case c.NodeFailover != "" && !slices.Contains(failoverWords, c.NodeFailover):
		k.bad("nodeFailover", c.NodeFailover, "must be off, traffic, evict or fence")
	case fence && c.StaticPods():
		k.bad("nodeFailover", c.NodeFailover, "a fenced node stops its kubelet, which the control plane needs: use evict, or set supervisor: %s", SupervisorSystemd)
	case len(c.FenceHook) == 0:
	case !fence:
		k.bad("fenceHook", c.FenceHook[0], "only runs with nodeFailover: fence; set that, or remove the hook")
	case !filepath.IsAbs(c.FenceHook[0]):
		k.bad("fenceHook[0]", c.FenceHook[0], "must be the absolute path of a program")
	}
}
