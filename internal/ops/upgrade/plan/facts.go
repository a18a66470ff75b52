package plan

import (
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/binaries"
	"github.com/hactl/hactl/internal/status"
)

// Facts are the input for a plan. If a part of them could not be found out, there is an error
// next to it.
type Facts struct {
	Cluster *config.Cluster
	Time    time.Time
	Report  *status.Report // of the whole cluster, judged
	// Programs are the new ones.
	Programs binaries.Directory
	// Refusals are the flags from the configuration that the new binaries reject.
	Refusals    []kube.Refusal
	RefusalsErr error

	Request

	Hactl Hactl // only for an upgrade of hactl itself

	Servers     []Server // one for each master, in the order of the configuration
	Nodes       []Node
	NodesErr    error
	Webhooks    []Webhook // those without a ready pod
	WebhooksErr error
	// Obstacle is a webhook that would keep new components from starting; nil: there is none.
	Obstacle *apiclient.Obstacle
}

// Request is the kind of upgrade that a user asks for.
type Request struct {
	TwoSteps bool // a new minor release is to emulate the old one
	Final    bool // the second step: Programs are those in use
}

// Server is a master's API server.
type Server struct {
	Master     string
	Version    string       // empty: Err says why
	Deprecated []Deprecated // the ones that clients have used since it started
	Err        error
	// AgentErr is why the master's agent cannot take part in an upgrade.
	AgentErr  error
	Emulation *config.Emulation // the master's; nil: its agent cannot emulate
}

// Deprecated is a version of an API that Kubernetes removes.
type Deprecated struct {
	Group, Version, Resource string
	Removed                  string // "1.38": the first release without it; empty: not said
}

// Node is a machine that runs pods.
type Node struct {
	Name, Kubelet string
	Runtime       string // such as containerd://2.1.4
}

// Webhook is an admission webhook without which certain objects cannot be written.
type Webhook struct {
	Name, Configuration string
	Service             string // namespace/name; no pod of it is ready
}
