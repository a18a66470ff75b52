package etcddata

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/config/layout"
)

// Cause is how a generation began.
type Cause string

// The causes.
const (
	Founding   Cause = "founded"
	Restoring  Cause = "restored"  // from a backup
	Recovering Cause = "recovered" // from the data of a surviving member
)

// Generation is one incarnation of the cluster's data. The first begins when the cluster is founded,
// and another one with each restore and recovery. Each has a new cluster ID, and members of
// earlier generations must not continue beside it.
type Generation struct {
	Number    int       `json:"number"`    // 1 for the first
	ClusterID string    `json:"clusterID"` // etcd's, hexadecimal
	Began     time.Time `json:"began,omitzero"`
	Cause     Cause     `json:"cause"`
	From      string    `json:"from,omitempty"`      // the name of the backup, or of the master with the data
	On        string    `json:"on,omitempty"`        // the master where it began
	Ancestors []string  `json:"ancestors,omitempty"` // cluster IDs of all earlier generations, as far as they are known
	// Continues is the ID of the cluster whose revision it has bumped, and all of whose writes it has; empty: none.
	Continues string `json:"continues,omitempty"`
	// Labelled says that its API servers have ClusterID in their certificates. Those of the first
	// generation do not, nor those of one that an older release began. Nor do they if the CA's key is
	// kept elsewhere: no balancer would use them until its owner has signed new ones.
	Labelled bool `json:"labelled,omitempty"`
}

// Label returns the cluster ID in the certificates of g's API servers, or "".
func (g Generation) Label() string {
	if !g.Labelled {
		return ""
	}
	return g.ClusterID
}

// ReportedGeneration is what another master's agent says about its generation.
type ReportedGeneration struct {
	Generation
	By string `json:"-"` // the master that says so
	// Masters are the addresses of the masters in its configuration. Older agents do not send
	// them.
	Masters map[string]string `json:"masters,omitempty"`
}

// Names reports whether the other master's configuration has this master at this address.
func (t ReportedGeneration) Names(master, address string) bool {
	listed := address != "" && t.Masters[master] == address
	return t.Masters == nil || listed
}

// GenerationsIn returns the generations in told.
func GenerationsIn(told []ReportedGeneration) []Generation {
	var all []Generation
	for _, t := range told {
		all = append(all, t.Generation)
	}
	return all
}

// generationFile, in the state directory, is for questions while etcd does not answer.
const generationFile = layout.EtcdGenerationName

// nextGenerationFile is the same for data that is about to replace the old data.
const nextGenerationFile = layout.EtcdGenerationNextName

// String is for display: "generation 3, restored from X on m1 at …".
func (g Generation) String() string {
	text := fmt.Sprintf("generation %d, %s", g.Number, g.Cause)
	if g.From != "" {
		text += " from " + g.From
	}
	if g.On != "" {
		text += " on " + g.On
	}
	if !g.Began.IsZero() {
		text += " at " + g.Began.UTC().Format(time.RFC3339)
	}
	return text
}

// Replaces reports whether g is a later generation of the same cluster than own. If a backup
// was restored twice, the second generation may not know of the first; then the time decides.
func (g Generation) Replaces(own Generation) bool {
	switch {
	case own.ClusterID == "" || g.ClusterID == own.ClusterID || slices.Contains(own.Ancestors, g.ClusterID):
		return false
	case slices.Contains(g.Ancestors, own.ClusterID):
		return true
	default:
		return g.Began.After(own.Began)
	}
}

// Overtaken returns the latest generation in seen that replaces own, or false if none does. All
// must be of the same cluster, as those are that other masters' agents send.
func Overtaken(own Generation, seen []Generation) (Generation, bool) {
	later := slices.DeleteFunc(slices.Clone(seen), func(g Generation) bool { return !g.Replaces(own) })
	if len(later) == 0 {
		return Generation{}, false
	}
	return slices.MaxFunc(later, func(a, b Generation) int { return cmp.Or(cmp.Compare(a.Number, b.Number), a.Began.Compare(b.Began)) }), true
}

// ReadGeneration returns the generation of this machine's member from its files, or
// fs.ErrNotExist if it is not a member. A cluster that was neither restored nor recovered is in
// its first generation.
func ReadGeneration(stateDir string) (Generation, error) {
	in, err := ReadIntent(stateDir)
	if err != nil {
		return Generation{}, err
	}
	if in.ClusterID == "" {
		return Generation{}, fmt.Errorf("the member has not started yet: %w", fs.ErrNotExist)
	}
	first := Generation{Number: 1, ClusterID: in.ClusterID, Cause: Founding}
	g, err := RecordedGeneration(stateDir, in.ClusterID)
	if err != nil || g == nil {
		return first, err
	}
	return *g, nil
}

// RecordedGeneration returns the generation with this cluster ID from the files in stateDir, or nil
// if they are about other data.
func RecordedGeneration(stateDir, clusterID string) (*Generation, error) {
	for _, file := range []string{generationFile, nextGenerationFile} {
		g, err := readGenerationFile(stateDir, file)
		if found := g != nil && g.ClusterID == clusterID; err != nil || found {
			return g, err
		}
	}
	return nil, nil
}

// readGenerationFile returns nil if there is no such file, or it is damaged.
func readGenerationFile(stateDir, file string) (*Generation, error) {
	text, err := os.ReadFile(filepath.Join(stateDir, file))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var g Generation
	if err != nil || json.Unmarshal(text, &g) != nil {
		return nil, err
	}
	return &g, nil
}

// LeftBy reports whether a machine's member was in g, and now has other data, because somebody
// undid the restore there (PutBack). That also counts if the machine was in another restored
// generation, but g had begun by then: it must not be made to join g automatically.
func (g Generation) LeftBy(stateDir string) bool {
	in, err := ReadIntent(stateDir)
	if err != nil || in.ClusterID == g.ClusterID {
		return false
	}
	if recorded, _ := RecordedGeneration(stateDir, g.ClusterID); recorded != nil {
		return true
	}
	left, err := readGenerationFile(stateDir, generationFile)
	return err == nil && left != nil && slices.Contains(left.Ancestors, in.ClusterID) && in.Changed.Truncate(time.Second).After(g.Began)
}

// Announce records g before the machine's data is replaced with that of g, so that the machine
// always knows its generation. The other file then has the one that the machine leaves.
func (g Generation) Announce(stateDir string) error {
	if now, err := ReadGeneration(stateDir); err == nil && now.ClusterID != g.ClusterID {
		if err := now.Save(stateDir); err != nil {
			return err
		}
	}
	return g.write(stateDir, nextGenerationFile)
}

// Save records in the state directory that this machine's member is in g.
func (g Generation) Save(stateDir string) error { return g.write(stateDir, generationFile) }

func (g Generation) write(stateDir, file string) error {
	return writeShared(filepath.Join(stateDir, file), g)
}

// DatabaseRecord returns the record of g for the database, written at revision. Each generation but
// the first has a key, named by its cluster ID. It is written only once, because a restore writes its
// own into the database without reading the others.
func (g Generation) DatabaseRecord(revision int64) ([]byte, error) {
	text, err := json.Marshal(g)
	if err != nil {
		return nil, err
	}
	return proto.Marshal(&mvccpb.KeyValue{
		Key: []byte(layout.KeyGenerations + g.ClusterID), Value: text,
		CreateRevision: revision, ModRevision: revision, Version: 1,
	})
}

// LatestGeneration returns the generation with that cluster ID from etcd's records, with all the others
// as its ancestors. The order of the records is that in which they were written.
func LatestGeneration(clusterID string, records []*mvccpb.KeyValue) Generation {
	slices.SortFunc(records, func(a, b *mvccpb.KeyValue) int { return cmp.Compare(a.GetModRevision(), b.GetModRevision()) })
	g := Generation{Number: 1, ClusterID: clusterID, Cause: Founding}
	if len(records) > 0 {
		g.Number = len(records) + 2 // another tool began it, unless there is a record
	}
	var before []string
	for i, kv := range records {
		var next Generation
		if json.Unmarshal(kv.GetValue(), &next) != nil {
			next = Generation{ClusterID: strings.TrimPrefix(string(kv.GetKey()), layout.KeyGenerations)}
		}
		before = append(append(before, next.Ancestors...), next.ClusterID)
		if next.ClusterID == clusterID {
			next.Number = i + 2
			g = next
		}
	}
	slices.Sort(before)
	g.Ancestors = slices.DeleteFunc(slices.Compact(before), func(id string) bool { return id == clusterID || id == "" })
	return g
}
