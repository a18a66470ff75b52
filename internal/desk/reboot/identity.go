package reboot

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"path"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/pki"
)

// errStranger is returned when ssh leads to another machine than the one that cluster.yaml names.
var errStranger = errors.New("ssh leads to another machine")

// identity is what hactl's commands have recorded on a machine.
type identity struct {
	name    string // empty: it is in no cluster
	cluster string // empty on a spare
	ca      []byte
}

// identityFiles are what parseIdentity reads, in its order.
func identityFiles() []string {
	var l layout.Layout
	return []string{
		path.Join(l.State(), layout.EtcdIntentName), path.Join(l.State(), layout.BootstrapJournalName), path.Join(l.State(), layout.WorkerJournalName),
		path.Join(l.PKI(), "ca.crt"),
	}
}

// parseIdentity takes the files in base64. One that is damaged counts as missing.
func parseIdentity(files []string) identity {
	var (
		intent  etcddata.Intent
		journal bootstrap.Record
		node    worker.Record
	)
	for i, record := range []any{&intent, &journal, &node} {
		_ = json.Unmarshal(decode(files[i]), record)
	}
	switch ca := decode(files[3]); {
	case intent.Member != "": // first: as a node, a master may have another name
		return identity{intent.Member, intent.Cluster, ca}
	case journal.Spare != nil:
		return identity{journal.Master, "", ca}
	default:
		return identity{node.Node, node.Cluster, ca}
	}
}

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
	case is.name == "" || len(is.ca) == 0:
		what = "which is in no cluster"
	case is.name != m.Name || cmp.Or(is.cluster, r.Cluster.Name) != r.Cluster.Name:
		what = fmt.Sprintf("%s of cluster %s", is.name, cmp.Or(is.cluster, "unknown"))
	case r.witness.name == "":
		r.witness = is
		return nil
	case !pki.Related(is.ca, r.witness.ca) && !pki.Related(r.witness.ca, is.ca):
		what = "with other keys than " + r.witness.name + ": these are two clusters of the same name"
	default:
		return nil
	}
	return exitcode.Errorf(exitcode.Refused, "%w, %s", errStranger, plain.Text(what)).
		WithHint("correct the address or ssh.host of %s in cluster.yaml, or ~/.ssh/config", m.Name)
}
