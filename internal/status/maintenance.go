package status

import (
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config"
)

// Maintenance is a machine between `hactl maintenance begin` and `end`.
type Maintenance struct {
	Machine string    `json:"machine"`
	Role    string    `json:"role"`
	State   string    `json:"state"`
	Reason  string    `json:"reason,omitempty"`
	By      string    `json:"by,omitempty"`
	Since   time.Time `json:"since,omitzero"`
}

// The values of Maintenance.Role.
const (
	AsMaster = "master"
	AsSpare  = "spare"  // a master of the configuration that has no etcd member
	AsWorker = "worker" // also a master of which only the node is in maintenance
)

// The values of Maintenance.State, in order.
const (
	Draining    = "draining"    // its pods leave
	Withdrawing = "withdrawing" // a master hands over everything else
	ReadyToGo   = "ready"       // everything has left it
	Ending      = "ending"      // it serves again, and is awaited
)

// Withdrawn reports whether the machine is a master that should not serve.
func (m Maintenance) Withdrawn() bool {
	away := m.State == Withdrawing || m.State == ReadyToGo
	return m.Role == AsMaster && away
}

// String describes it in a sentence.
func (m Maintenance) String() string {
	return m.Machine + " is in maintenance" + because(strings.TrimSuffix(m.State+": "+plain.Text(m.Reason), ": "))
}

// Withdraws reports whether a unit is stopped on a master in maintenance. Its etcd member keeps its vote,
// and its balancer leads to the other masters.
func Withdraws(unit string) bool {
	return unit == config.APIServerUnit || unit == config.VIPUnit || strings.HasPrefix(unit, config.PodmasterUnit)
}

// MasterInMaintenance returns the one master that is in maintenance; empty: none is.
func (r *Report) MasterInMaintenance() string {
	if i := slices.IndexFunc(r.Maintenance, func(m Maintenance) bool { return m.Role == AsMaster }); i >= 0 {
		return r.Maintenance[i].Machine
	}
	return ""
}

// Withdrawn reports whether the master is in maintenance, and should not serve.
func (r *Report) Withdrawn(master string) bool {
	return slices.ContainsFunc(r.Maintenance, func(m Maintenance) bool { return m.Machine == master && m.Withdrawn() })
}

// maintenance replaces the reasons about units that were stopped on purpose.
func (j *judge) maintenance() {
	for _, m := range j.r.Maintenance {
		level := Warning
		if m.Withdrawn() {
			level = LevelDegraded
			j.reasons = slices.DeleteFunc(j.reasons, func(x Reason) bool {
				unit, there := strings.CutPrefix(x.Object, m.Machine+"/")
				stopped := x.Code == CodeProcessNotActive || x.Code == CodeAPIServerNotReady
				return there && Withdraws(unit) && stopped
			})
		}
		j.add(level, CodeMaintenance, m.Machine, "when the work is done: "+j.hint.anywhere("maintenance end "+plain.Word(m.Machine)), "%s", m)
	}
}
