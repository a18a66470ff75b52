// Package identity reads which machine of which cluster ssh has led to. Addresses and host keys do not tell: a
// machine keeps both when it is reset and joins another cluster.
package identity

import (
	"encoding/base64"
	"encoding/json"
	"path"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/pki"
)

// Record is what hactl's commands have recorded on a machine.
type Record struct {
	Name    string // empty: it is in no cluster
	Cluster string // empty on a spare
	CA      []byte
}

// Files are what Parse reads, in its order.
func Files() []string {
	var l layout.Layout
	return []string{
		path.Join(l.State(), layout.EtcdIntentName), path.Join(l.State(), layout.BootstrapJournalName), path.Join(l.State(), layout.WorkerJournalName),
		path.Join(l.PKI(), "ca.crt"),
	}
}

// Parse takes each of Files in base64. One that is damaged counts as missing.
func Parse(files []string) Record {
	var (
		intent etcddata.Intent
		last   journal.Record
		node   worker.Record
	)
	for i, record := range []any{&intent, &last, &node} {
		_ = json.Unmarshal(decode(files[i]), record)
	}
	switch ca := decode(files[3]); {
	case intent.Member != "": // first: as a node, a master may have another name
		return Record{intent.Member, intent.Cluster, ca}
	case last.Spare != nil:
		return Record{last.Master, "", ca}
	default:
		return Record{node.Node, node.Cluster, ca}
	}
}

func decode(text string) []byte {
	data, _ := base64.StdEncoding.DecodeString(text)
	return data
}

// HasKeysOf reports whether the machine's CA is ca, or differs from it by a rotation or a renewal.
func (r Record) HasKeysOf(ca []byte) bool {
	return pki.Related(r.CA, ca) || pki.Related(ca, r.CA) || pki.SameCAs(r.CA, ca)
}
