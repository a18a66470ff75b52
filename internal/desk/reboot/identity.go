package reboot

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
)

// errWrongMachine is returned when ssh leads to another machine than the one that cluster.yaml names.
var errWrongMachine = errors.New("ssh leads to another machine")

// recognize returns errWrongMachine unless m was, at its last inspection, the machine of that name in this cluster. The
// cluster's keys are those of the first master that is recognized, which is before any other machine is inspected.
func (r *run) recognize(m *machine) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var what string
	switch is := m.identity; {
	case is.Name == "" || len(is.CA) == 0:
		what = "which is in no cluster"
	case is.IsOtherThan(m.Name, r.Cluster.Name):
		what = fmt.Sprintf("%s of cluster %s", is.Name, cmp.Or(is.Cluster, "unknown"))
	case is.HasOtherCA(r.KnownCA):
		return exitcode.Errorf(exitcode.Refused, "%w, with other keys than the context had at its last command", errWrongMachine).
			WithHint("correct cluster.yaml; if the cluster was created anew: hactl context add --force NAME FILE")
	case r.firstMaster.Name == "":
		r.firstMaster = is
		return nil
	case is.HasOtherCA(r.firstMaster.CA):
		what = "with other keys than " + r.firstMaster.Name + ": these are two clusters of the same name"
	default:
		return nil
	}
	return exitcode.Errorf(exitcode.Refused, "%w, %s", errWrongMachine, plain.Text(what)).
		WithHint("correct the address or ssh.host of %s in cluster.yaml, or ~/.ssh/config", m.Name)
}
