package status

import (
	"fmt"
	"slices"
	"time"
)

// Failover is what an agent knows of the nodes, and what nodeFailover has done to them.
type Failover struct {
	Level  string       `json:"level"` // of nodeFailover
	Nodes  int          `json:"nodes"`
	Limit  int          `json:"limit"` // the most nodes that it acts on
	Silent []SilentNode `json:"silent,omitempty"`
	// Held counts the silent nodes, with or without a stage, about which nothing more is done because of Limit. Only the master that acts knows it.
	Held      int            `json:"held,omitempty"`
	Unwatched int            `json:"unwatched,omitempty"` // nodes that the agent has never heard, and so cannot miss
	Unfenced  []UnfencedNode `json:"unfenced,omitempty"`
}

// SilentNode is a node that hactl has acted on, because a majority of the masters cannot hear it.
type SilentNode struct {
	Name  string    `json:"name"`
	Stage string    `json:"stage"` // the level of nodeFailover that it has reached
	Since time.Time `json:"since,omitzero"`
}

// UnfencedNode is a node that would never be given up, although the level is fence.
type UnfencedNode struct {
	Name string `json:"name"`
	Why  string `json:"why"`
}

// stages has the stages of a silent node, in their order.
var stages = []struct{ name, code, words string }{
	{"traffic", CodeNodeSilent, "silent, and out of Services"},
	{"evict", CodeNodeSilent, "silent, and pods that may run twice are replaced"},
	{"fence", CodeNodeGivenUp, "given up, and pods that can move are replaced"},
}

// DescribeStage says what has become of a node at a stage; empty if that is no stage.
func DescribeStage(stage string) string {
	for _, s := range stages {
		if s.name == stage {
			return s.words
		}
	}
	return ""
}

// Calm reports whether no node is silent. f may be nil.
func (f *Failover) Calm() bool {
	if f == nil {
		return true
	}
	return len(f.Silent) == 0 && f.Held == 0
}

// IsSilent reports whether hactl has acted on the node. f may be nil.
func (f *Failover) IsSilent(node string) bool {
	return f != nil && slices.ContainsFunc(f.Silent, func(n SilentNode) bool { return n.Name == node })
}

// nodes only warns: the verdict is about the control plane, and a lost worker must not hold up its upgrade.
func (j *judge) nodes() {
	f := j.r.Failover
	if f == nil {
		return
	}
	if f.Held > 0 {
		j.add(Warning, CodeNodesHeld, "nodes", "check the network between the masters and the nodes' port 10250; kubectl get nodes",
			"too many nodes are silent, so nothing more is done: %d of %d, and hactl acts on at most %d", f.Held, f.Nodes, f.Limit)
	}
	for _, stage := range slices.Backward(stages) {
		var names []string
		for _, n := range f.Silent {
			if n.Stage == stage.name {
				names = append(names, n.Name)
			}
		}
		if len(names) > 0 {
			j.add(Warning, stage.code, "nodes:"+stage.name, "check the machine's power and network; "+j.hint.anywhere("events --unit node/"+names[0]),
				"%s %s", someNodes(names, "is", "are"), stage.words)
		}
	}
	var names []string
	for _, n := range f.Unfenced {
		names = append(names, n.Name)
	}
	if len(names) > 0 {
		j.add(Warning, CodeNodeUnfenced, "nodes", "give it a watchdog device, or set fenceHook; on "+names[0]+": journalctl -u hactl-fence",
			"%s without a fence, so StatefulSets would not move away%s", someNodes(names, "is", "are"), because(f.Unfenced[0].Why))
	}
}

// someNodes is the subject of a sentence with its verb, as in "nodes a, b, c and 5 more are".
func someNodes(names []string, singular, plural string) string {
	const named = 3
	switch {
	case len(names) == 1:
		return "node " + names[0] + " " + singular
	case len(names) > named+1:
		names = append(names[:named:named], fmt.Sprint(len(names)-named, " more"))
	}
	return "nodes " + enumerate(names) + " " + plural
}

// failoverLine is "nodes: 5, 1 silent; failover: evict".
func failoverLine(f *Failover) string {
	line := fmt.Sprint("nodes: ", f.Nodes)
	if !f.Calm() {
		line += fmt.Sprintf(", %d silent", max(len(f.Silent), f.Held))
	}
	if f.Unwatched > 0 {
		line += fmt.Sprintf(", %d never heard on port 10250", f.Unwatched)
	}
	return line + "; failover: " + f.Level
}
