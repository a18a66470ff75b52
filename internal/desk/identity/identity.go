// Package identity reads which machine of which cluster ssh has led to. Addresses and host keys do not tell: a
// machine keeps both when it is reset and joins another cluster.
package identity

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/journal"
	"github.com/hactl/hactl/internal/ops/worker"
	"github.com/hactl/hactl/internal/pki"
)

// ErrIncomplete is returned when a part of the machine's answer is missing.
var ErrIncomplete = errors.New("its description of itself is incomplete")

// Record is what hactl's commands have recorded on a machine.
type Record struct {
	Name    string // empty: it is in no cluster
	Cluster string // empty on a spare
	CA      []byte
}

// Files are what Read reads, in its order.
func Files() []string {
	var l layout.Layout
	return []string{
		path.Join(l.State(), layout.EtcdIntentName), path.Join(l.State(), layout.BootstrapJournalName), path.Join(l.State(), layout.WorkerJournalName),
		path.Join(l.PKI(), "ca.crt"),
	}
}

// printFiles prints a line of base64 for each of Files, and takes them off the arguments.
const printFiles = `for f in "$1" "$2" "$3" "$4"; do [ ! -e "$HACTL_ROOT$f" ] || base64 <"$HACTL_ROOT$f" | tr -d '\n'; echo; done; shift 4; `

// Read returns the machine's Record. The same shell then runs script with args, so that its output is known to be
// from that machine. The script must print something, and change nothing.
func Read(ctx context.Context, r remote.Runner, script string, args ...string) (_ Record, output string, _ error) {
	files := Files()
	out, err := remote.Output(ctx, r, remote.Command{Args: slices.Concat([]string{"sh", "-c", printFiles + script, "sh"}, files, args)})
	if err != nil {
		return Record{}, "", err
	}
	lines := strings.SplitN(string(out), "\n", len(files)+1)
	if len(lines) <= len(files) || lines[len(files)] == "" {
		return Record{}, "", ErrIncomplete
	}
	return parse(lines), lines[len(files)], nil
}

// parse takes each of Files in base64. One that is damaged counts as missing.
func parse(files []string) Record {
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

// IsOtherThan reports whether the machine has recorded another name, or another cluster.
func (r Record) IsOtherThan(name, cluster string) bool {
	return cmp.Or(r.Name, name) != name || cmp.Or(r.Cluster, cluster) != cluster
}

// HasOtherCA reports whether both CAs are known, and differ by more than a rotation or a renewal.
func (r Record) HasOtherCA(ca []byte) bool {
	return len(r.CA) > 0 && len(ca) > 0 && !pki.Related(r.CA, ca) && !pki.Related(ca, r.CA) && !pki.SameCAs(r.CA, ca)
}
