package reboot

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
)

// errStranger is returned when ssh leads to another machine than the one that cluster.yaml names.
var errStranger = errors.New("ssh leads to another machine")

func decode(text string) []byte {
	data, _ := base64.StdEncoding.DecodeString(text)
	return data
}

// recognize returns errStranger unless m was, at its last look, the machine of that name in this cluster. The
// cluster's keys are those of the first master that is recognized, which is before any other machine is looked at.
func (r *run) recognize(m *machine) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var what string
	switch is := m.identity; {
	case is.Name == "" || len(is.CA) == 0:
		what = "which is in no cluster"
	case is.Name != m.Name || cmp.Or(is.Cluster, r.Cluster.Name) != r.Cluster.Name:
		what = fmt.Sprintf("%s of cluster %s", is.Name, cmp.Or(is.Cluster, "unknown"))
	case len(r.KnownCA) > 0 && !is.HasKeysOf(r.KnownCA):
		return exitcode.Errorf(exitcode.Refused, "%w, with other keys than the context had at its last command", errStranger).
			WithHint("correct cluster.yaml; if the cluster was created anew: hactl context add --force NAME FILE")
	case r.witness.Name == "":
		r.witness = is
		return nil
	case !is.HasKeysOf(r.witness.CA):
		what = "with other keys than " + r.witness.Name + ": these are two clusters of the same name"
	default:
		return nil
	}
	return exitcode.Errorf(exitcode.Refused, "%w, %s", errStranger, plain.Text(what)).
		WithHint("correct the address or ssh.host of %s in cluster.yaml, or ~/.ssh/config", m.Name)
}
