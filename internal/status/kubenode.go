package status

import "strings"

// KubeNode is a node of Kubernetes, in the words of `kubectl get nodes`.
type KubeNode struct {
	Name, Address, Roles, Version string
	State                         string // such as "Ready,SchedulingDisabled"
}

// Tone is good if the node takes pods, odd if it is cordoned, and bad if it is not ready.
func (n KubeNode) Tone() Tone {
	switch ready, more, _ := strings.Cut(n.State, ","); {
	case ready != "Ready":
		return ToneBad
	case more != "":
		return ToneWarning
	}
	return ToneGood
}
