package converge

import (
	"context"
	"io"
	"log/slog"
	"net/netip"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
)

// Config describes the machine on which a command runs, and how to talk to its user.
type Config struct {
	// File is the configuration to install; empty: use the installed configuration.
	File   string
	Layout layout.Layout
	Name   string // of this master; empty: determined from its addresses
	// Offline means that Layout has the files of another machine, whose address this machine lacks.
	Offline   bool
	AllowEven bool // accept an even number of masters
	DryRun    bool // say what would be done, and change nothing

	// Confirm is asked before a master leaves or is reset, and before an add-on that pods need is
	// disabled; nil: the answer is yes.
	Confirm steps.Confirm

	Hactl, Podmaster string     // the paths of this program and of podmaster
	Host             units.Host // runs the units
	Checks           *Checks    // nil: skip the checks
	Node             Node       // nil: the master is never made a node, as in hactl dev
	// Report asks the whole cluster for its status.
	Report func(context.Context, *config.Cluster) (*status.Report, error)

	// Journaled is called after each entry in the journal is on disk; nil: not called. Tests
	// interrupt commands there.
	Journaled func(step, state string)
	// IsLocal reports whether an address is this machine's; nil: look at its interfaces. Tests use
	// IsLocal to simulate a copied disk.
	IsLocal func(netip.Addr) bool

	Progress io.Writer    // gets a line for each step and each reason to wait; nil: none
	Logger   *slog.Logger // nil: nothing is logged
}

// machineHost is a units.Host that is a whole machine, unlike the hosts of hactl dev, which share a machine. Such a
// host needs root and the master's address, and may have a hardware watchdog.
type machineHost interface {
	UseHardwareWatchdog(context.Context) (string, error)
	LeaveHardwareWatchdog(context.Context) error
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
