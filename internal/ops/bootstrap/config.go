package bootstrap

import (
	"context"
	"io"
	"log/slog"
	"net/netip"
	"time"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
)

// Config is what the commands of this package need.
type Config struct {
	// File is the configuration to install; empty: use the installed one.
	File   string
	Layout layout.Layout
	Name   string // of this master; empty: determined from its addresses
	// Without names masters that are not available when the cluster is created.
	Without  []string
	JoinOnly bool // never create a cluster
	// Rejoin makes this machine a new member of the running cluster whose keys it has, without a
	// rendezvous. The data of its previous member, if any, is moved aside.
	Rejoin bool
	// Elsewhere means that Layout has the files of another machine, whose address this one lacks.
	Elsewhere bool
	// InPlaceOf names a lost master that this machine replaces. Empty: it takes a free slot, or
	// becomes a spare.
	InPlaceOf string
	// LostFor is how long all other masters must not have seen that master. 0: it is enough that
	// its etcd member does not respond to this machine.
	LostFor time.Duration
	// Witnesses asks the other masters when they last saw each master; nil: api.AskWitnesses.
	Witnesses func(context.Context, *config.Cluster) api.Witnesses
	Given     SpareRecord // flags that a spare needs again when it replaces a master
	AllowEven bool        // accept an even number of masters
	DryRun    bool        // say what would be done, and change nothing
	Restore   *Restore    // create the cluster from a backup; nil: create an empty one

	// Confirm is asked before Leave and Reset change anything, and before Run disables an add-on that
	// pods need; nil: the answer is yes.
	Confirm func(question string) (bool, error)
	// KeepAddons makes Run leave the add-ons as they are instead of asking. A repair always does.
	KeepAddons bool

	Hactl, Podmaster string     // the paths of this program and of podmaster
	Host             units.Host // runs the units
	Checks           *Checks    // nil: skip the checks
	Node             Node       // nil: the master is never made a node, as in hactl dev
	// Report asks the whole cluster for its status.
	Report func(context.Context, *config.Cluster) (*status.Report, error)

	// Journaled is called after each entry in the journal is on disk; nil: not called. Tests
	// interrupt commands there.
	Journaled func(step, state string)

	// local reports whether an address is this machine's; nil: look at its interfaces. Tests use
	// it to simulate a copied disk.
	local func(netip.Addr) bool
	// address is this machine's during discovery; zero: the one that reaches the seeds. Tests that
	// share a machine set it.
	address netip.Addr

	Progress io.Writer    // gets a line for each step and each reason to wait; nil: none
	Logger   *slog.Logger // nil: nothing is logged
}

// machineHost is a units.Host that is a whole machine, not a set of processes that shares one. It
// needs root and the master's address, and may have a hardware watchdog.
type machineHost interface {
	UseHardwareWatchdog(context.Context) (string, error)
	LeaveHardwareWatchdog(context.Context) error
}

// Rendezvous is what the steps need of a rendezvous.Node.
type Rendezvous interface {
	Run(context.Context) error
	Refresh()
	Cards() ([]rendezvous.Seen, <-chan struct{})
	ConfigOf(context.Context, string) ([]byte, error)
	SecretsOf(context.Context, string) (rendezvous.Secrets, error)
	Conflicts() error
	Unmet() []rendezvous.Unmet
}

// Result is the result of a command. Its JSON is a contract (docs/reference/json.md).
type Result struct {
	Cluster    string         `json:"cluster"`
	Master     string         `json:"master"`
	DryRun     bool           `json:"dryRun,omitempty"`
	Spare      bool           `json:"spare,omitempty"` // the machine is a spare, not a master
	Steps      []steps.Result `json:"steps"`
	Kubeconfig string         `json:"kubeconfig,omitempty"`
	Report     *status.Report `json:"status,omitempty"`
	Starting   []string       `json:"starting,omitempty"` // other masters that were still starting at the time of Report
}
