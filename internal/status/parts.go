package status

import (
	"strings"
	"time"
)

// Etcd is the state of the whole etcd cluster.
type Etcd struct {
	// Quorum says whether etcd accepts writes: a linearizable read succeeded.
	Quorum Answer `json:"quorum"`
	Why    string `json:"why,omitempty"` // if Quorum is not yes
	// Membership says whether Members are etcd's own list (yes), or only inferred from the
	// configuration and the members that answered.
	Membership Answer   `json:"membership"`
	Leader     string   `json:"leader,omitempty"` // a member's name; empty: unknown
	Term       uint64   `json:"term,omitempty"`
	Quota      int64    `json:"quotaBytes,omitempty"` // for each member's database
	Members    []Member `json:"members"`
	// Alarms are those that name no present member; the others are in Members. Each applies to the
	// whole cluster.
	Alarms []string `json:"alarms,omitempty"`
	// Clusters are the masters of each cluster, if there is more than one: each has writes that
	// the others lack. Members are those of the first.
	Clusters [][]string `json:"clusters,omitempty"`
}

// The roles of a member.
const (
	RoleLeader  = "leader"
	RoleVoter   = "voter"
	RoleLearner = "learner"
)

// Member is one etcd member.
type Member struct {
	Name      string  `json:"name"` // empty: added but never started
	ID        string  `json:"id,omitempty"`
	Role      string  `json:"role"` // leader, voter, learner; empty: unknown
	Endpoint  string  `json:"endpoint,omitempty"`
	Reachable bool    `json:"reachable"`
	Error     string  `json:"error,omitempty"`  // why it is not reachable, or its own error
	Leader    string  `json:"leader,omitempty"` // the leader it sees; empty: none
	Term      uint64  `json:"term,omitempty"`
	Index     uint64  `json:"raftIndex,omitempty"`
	Applied   uint64  `json:"raftAppliedIndex,omitempty"`
	DBSize    int64   `json:"dbSizeBytes,omitempty"`
	DBInUse   int64   `json:"dbInUseBytes,omitempty"`
	Version   string  `json:"version,omitempty"`
	Latency   Seconds `json:"latencySeconds,omitempty"`
	// Alarms are NOSPACE and CORRUPT.
	Alarms []string `json:"alarms,omitempty"`
	// PeerURL is where the other members expect it, and MovedTo its configured URL, if that
	// differs.
	PeerURL string `json:"peerURL,omitempty"`
	MovedTo string `json:"movedTo,omitempty"`
}

// APIServer is one master's kube-apiserver, asked directly.
type APIServer struct {
	Master  string `json:"master"`
	Address string `json:"address"` // host:port
	// Ready is whether /readyz answered 200.
	Ready Answer `json:"ready"`
	// Live is whether /livez without the etcd check answered 200: a server that is alive but not
	// ready waits for something else.
	Live    Answer  `json:"live"`
	Why     string  `json:"why,omitempty"`     // if it is not ready
	Version string  `json:"version,omitempty"` // of Kubernetes, as the running process reports it
	Latency Seconds `json:"latencySeconds,omitempty"`
}

// Singleton is a program that runs once in the whole cluster.
type Singleton struct {
	Name string `json:"name"`
	// Known says where the rest comes from: "linearizable" (current), "stale" (one member's data,
	// which may be old), or empty if etcd could not be asked.
	Known   string    `json:"known"`
	Holder  string    `json:"holder,omitempty"` // empty: nobody
	Token   int64     `json:"token,omitempty"`
	Since   time.Time `json:"since,omitzero"` // when the holder's term began
	TTL     Seconds   `json:"ttlSeconds,omitempty"`
	Renewed time.Time `json:"renewed,omitzero"` // the holder's last renewal, by its clock
	Waiting []string  `json:"waiting"`          // the candidates, in order
	MoveTo  string    `json:"moveTo,omitempty"` // a move that was ordered but is not done
	Paused  bool      `json:"paused,omitempty"`
	// Extra: the configuration does not name it. It is shown, but nothing needs it.
	Extra bool `json:"extra,omitempty"`
}

// The values of Singleton.Known.
const (
	Linearizable = "linearizable"
	Stale        = "stale"
)

// Balancer is one master's hactl lb.
type Balancer struct {
	Name    string `json:"name"`    // the master's
	Address string `json:"address"` // host:port
	// Serving is whether an API server answered /readyz with 200 through it.
	Serving Answer  `json:"serving"`
	Why     string  `json:"why,omitempty"`
	Latency Seconds `json:"latencySeconds,omitempty"`
	// Backends and Connections are reported by the balancer itself; nil: by nobody.
	Backends    []Backend `json:"backends"`
	Connections int       `json:"connections"`
}

// States of a backend that matter here. A balancer may report others (starting, draining,
// ejected, distrusted): none of those gets new connections.
const (
	BackendReady   = "ready"
	BackendDrained = "drained" // by an operator
	BackendRemoved = "removed" // no longer in the list; old connections can finish
)

// Backend is an API server as a balancer sees it.
type Backend struct {
	Name        string `json:"name"`
	Address     string `json:"address"`
	State       string `json:"state"`
	Why         string `json:"why,omitempty"` // if it is not ready
	Connections int    `json:"connections"`
}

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
