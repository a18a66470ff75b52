// Package facts says what hactl's commands have made of a machine. The machine prints that with the hidden command
// hactl facts, for hactl apply, which so need not know the records of the machine's release.
//
//	Gather ──▶ Evidence ──▶ Of ──▶ Facts
//
// For releases without that command, hactl apply gathers the Evidence with a shell script.
package facts

import (
	"encoding/json"
	"fmt"
	"path"
	"strings"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/status/older"
)

// Facts are read by other releases, so their fields keep their names and meanings.
type Facts struct {
	Kind string `json:"kind"` // MachineFacts; it comes first, because a script looks for it
	// Damaged names a record that cannot be decoded, and the reason. All other fields are zero then.
	Damaged string `json:"damaged,omitempty"`

	Role       string `json:"role,omitempty"` // master, spare or worker, also after it has left; empty: none
	Cluster    string `json:"cluster,omitempty"`
	Name       string `json:"name,omitempty"`
	Left       bool   `json:"left,omitempty"`       // hactl leave has run
	Unfinished string `json:"unfinished,omitempty"` // the command that was interrupted
	Adopting   bool   `json:"adopting,omitempty"`   // an adoption is neither committed nor undone
	Running    bool   `json:"running,omitempty"`    // a master's units are active
	// Current means that its services run, and that neither hactl nor its settings are newer than they are.
	Current bool `json:"current,omitempty"`

	Config       []byte `json:"config,omitempty"` // a master's cluster.yaml
	DropIns      bool   `json:"dropIns,omitempty"`
	Emulated     string `json:"emulated,omitempty"`     // the version of Kubernetes that a master emulates
	OtherRuntime bool   `json:"otherRuntime,omitempty"` // its kubelet does not use containerd
	// Emulation is the version that its API server is told to emulate, which may be its own. An upgrade sets this
	// first, and Emulated only when all of the master's programs are new.
	Emulation string `json:"emulation,omitempty"`
	// Room is how many bytes uploads and packages can take before its kubelet evicts pods; nil: no kubelet minds.
	Room   *int64 `json:"room,omitempty"`
	Tuning string `json:"tuning,omitempty"` // the digest of the config.Tuning that its node runs with
	Tunes  bool   `json:"tunes,omitempty"`  // its hactl knows config.Tuning
}

// Records are the files in the state directory from which the Facts follow.
var Records = []string{layout.EtcdIntentName, layout.BootstrapJournalName, layout.WorkerJournalName, layout.KubernetesName}

// Evidence is what was found on a machine.
type Evidence struct {
	Records  map[string][]byte // those that exist, by name
	Adopting bool
	Changed  bool // hactl or a file with settings is newer than the last bootstrap or join
	Room     *int64
	Tunes    bool // false if a script has gathered it for an earlier release

	// These are a master's.
	Config           []byte
	DropIns, Running bool

	// These are a worker's.
	Healthy       bool
	Reasons       []status.Reason // why it is not
	BalancerReady bool
}

// Of draws the conclusions.
func Of(e Evidence) Facts {
	const kind = "MachineFacts"
	var (
		intent etcddata.Intent
		last   journal.Record
		node   worker.Record
		kube   struct {
			Version   string
			Emulation config.Emulation
		}
	)
	for name, record := range map[string]any{
		layout.EtcdIntentName: &intent, layout.BootstrapJournalName: &last, layout.WorkerJournalName: &node, layout.KubernetesName: &kube,
	} {
		if text, exists := e.Records[name]; exists {
			if err := json.Unmarshal(text, record); err != nil {
				return Facts{Kind: kind, Damaged: fmt.Sprintf("%s is damaged: %v", path.Join(layout.Layout{}.State(), name), err)}
			}
		}
	}
	runs := config.Kubernetes{Version: kube.Version, Emulation: kube.Emulation}
	f := Facts{
		Kind: kind, Adopting: e.Adopting, Running: e.Running, Config: e.Config, DropIns: e.DropIns, Room: e.Room,
		Emulated: runs.Emulated(), Emulation: kube.Emulation.APIServer, Tuning: node.Tuning.Digest(), Tunes: e.Tunes,
		OtherRuntime: node.Socket != "" && !strings.Contains(node.Socket, "containerd"),
	}
	changedNothing := last.GivenUp != "" || last.InterruptedAt() == journal.StepCheck
	refusedLeave := last.Command == journal.CommandLeave && changedNothing
	if last.InterruptedAt() != "" && !refusedLeave {
		f.Unfinished = last.Command
	}
	current := e.Running && !e.Changed && len(last.Restart) == 0
	switch c := f.ParseConfig(); {
	case intent.Member != "":
		f.Role, f.Cluster, f.Name, f.Left, f.Current = "master", intent.Cluster, intent.Member, intent.State == etcddata.Removed, current
	case last.Spare != nil && c != nil:
		f.Role, f.Cluster, f.Name, f.Current = "spare", c.Name, last.Master, current
	case node.Node != "":
		f.Role, f.Cluster, f.Name, f.Left = "worker", node.Cluster, node.Node, node.Left
		works := e.Healthy || e.onlySlow()
		f.Current, f.Config = works && !e.Changed && !node.Pending, nil
	}
	return f
}

// ParseConfig returns nil if there is no Config, or if it is invalid.
func (f Facts) ParseConfig() (c *config.Cluster) {
	if len(f.Config) > 0 {
		c, _ = config.Parse("cluster.yaml", f.Config) // hactl apply replaces an invalid one
	}
	return c
}

// onlySlow reports whether the only fault of a worker, whose balancer has a ready API server, is that this has
// not answered in time. Joining again would not help, and add to its load.
func (e Evidence) onlySlow() bool {
	return e.BalancerReady && len(e.Reasons) == 1 && older.KindOf(e.Reasons[0]) == status.KindTimeout
}
