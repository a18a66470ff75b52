package etcddata

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// IntentFile returns the path of the intent in a state directory.
func IntentFile(stateDir string) string { return filepath.Join(stateDir, layout.EtcdIntentName) }

// intentVersion is the version of the file's format.
const intentVersion = 1

// Action is what an Intent permits once.
type Action string

// The actions.
const (
	Create Action = "found" // create a cluster together with the other Peers
	Join   Action = "join"  // join an existing cluster, to which the member was already added as a learner
)

// State is the state of an Intent. It only moves forward.
type State string

// The states.
const (
	Pending State = "pending" // it can still be used
	Used    State = "used"    // the machine is, or was, a member
	Removed State = "removed" // the cluster removed the member
)

// Peer is a member by name and peer URL.
type Peer struct {
	Name string `json:"name"`
	URL  string `json:"url"` // https://IP:2380
}

// Intent is the permission for a machine to become a member once. Afterwards it records which
// member the machine is. A machine with neither an intent nor data starts nothing.
type Intent struct {
	Version int       `json:"version"`
	Action  Action    `json:"action"`
	Cluster string    `json:"cluster"` // the cluster's name
	Token   string    `json:"token"`   // part of the IDs of a new cluster, so that two clusters never mix
	Member  string    `json:"member"`  // this machine's member
	Peers   []Peer    `json:"peers"`   // all members at the start, including this one
	Created time.Time `json:"created"`

	State     State     `json:"state"`
	Changed   time.Time `json:"changed,omitzero"`    // of State
	MemberID  string    `json:"memberID,omitempty"`  // hexadecimal; with Join it is known from the beginning
	ClusterID string    `json:"clusterID,omitempty"` // as MemberID
}

// NewIntent returns the pending intent to create a cluster of the given peers. All machines of a
// new cluster need the same cluster, peers and token. The token is the cluster's name; for
// another one, set Token before writing the intent.
func NewIntent(cluster, member string, peers []Peer) Intent {
	return Intent{
		Version: intentVersion, Action: Create, Cluster: cluster, Token: cluster, Member: member,
		Peers: slices.Clone(peers), Created: time.Now().UTC(), State: Pending,
	}
}

// WriteIntent writes in, before anything else is done. It returns ErrIntentExists if there is
// already an intent that is used or different, or if there is data. Writing the same pending
// intent again is allowed.
func WriteIntent(stateDir, dataDir string, in Intent) error {
	if err := in.Validate(); err != nil {
		return err
	}
	old, err := ReadIntent(stateDir)
	switch {
	case err == nil && old.State == Pending && old.same(in):
		return nil
	case err == nil:
		return fmt.Errorf("%w: %s says that it is to %s %s as %s (%s)", ErrIntentExists,
			IntentFile(stateDir), old.Action, old.Cluster, old.Member, old.State)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	d, err := ReadIdentity(dataDir)
	if err != nil {
		return err
	}
	if d.WAL || d.DB {
		return fmt.Errorf("%w: %s has data", ErrIntentExists, dataDir)
	}
	return in.Write(stateDir)
}

// WriteLost records that this machine is a member of the cluster with that ID, and has lost all of its
// files. in is the intent that it had at first. So the member does not start before it is replaced:
// otherwise it could vote twice.
func WriteLost(stateDir string, in Intent, clusterID string) error {
	member, _, err := in.IDs()
	if err != nil {
		return err
	}
	cluster, err := types.IDFromString(clusterID)
	if err != nil {
		return err
	}
	return in.Advance(stateDir, Used, member, uint64(cluster))
}

// ReadIntent returns the machine's intent, or fs.ErrNotExist if it has none.
func ReadIntent(stateDir string) (Intent, error) {
	path := IntentFile(stateDir)
	text, err := os.ReadFile(path)
	if err != nil {
		return Intent{}, err
	}
	in, err := parseIntent(text)
	if err != nil {
		return Intent{}, fmt.Errorf("%s: %w", path, err)
	}
	return in, nil
}

func parseIntent(text []byte) (Intent, error) {
	var in Intent
	if err := json.Unmarshal(text, &in); err != nil {
		return Intent{}, err
	}
	return in, in.Validate()
}

// Write replaces the intent in stateDir, without the checks of WriteIntent.
func (in Intent) Write(stateDir string) error {
	return writeShared(IntentFile(stateDir), in)
}

// writeShared writes a file that other units read, although the member's user may own it. The state directory
// is closed to all other users.
func writeShared(path string, v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(path, append(text, '\n'), 0o644)
}

func (in Intent) same(other Intent) bool {
	return in.Action == other.Action && in.Cluster == other.Cluster && in.Token == other.Token &&
		in.Member == other.Member && slices.Equal(in.Peers, other.Peers) &&
		in.MemberID == other.MemberID && in.ClusterID == other.ClusterID
}

// Validate returns all mistakes in the intent.
func (in Intent) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf("etcd intent: "+format, args...)) }
	if in.Version != intentVersion {
		bad("version %d: this binary knows version %d", in.Version, intentVersion)
	}
	if in.Action != Create && in.Action != Join {
		bad("action %q: want %s or %s", in.Action, Create, Join)
	}
	if !slices.Contains([]State{Pending, Used, Removed}, in.State) {
		bad("state %q: want %s, %s or %s", in.State, Pending, Used, Removed)
	}
	if in.Cluster == "" || in.Token == "" || in.Member == "" {
		bad("cluster, token and member must be given")
	}
	needsIDs, hasIDs := in.Action == Join || in.State != Pending, in.MemberID != "" && in.ClusterID != ""
	if needsIDs && !hasIDs {
		bad("memberID and clusterID must be given")
	}
	for _, id := range []string{in.MemberID, in.ClusterID} {
		if _, err := types.IDFromString(id); id != "" && err != nil {
			bad("id %q: not a hexadecimal number", id)
		}
	}
	names, urls := map[string]bool{}, map[string]bool{}
	for _, p := range in.Peers {
		if _, err := wire.ParseURL(p.URL); err != nil || p.Name == "" || strings.ContainsAny(p.Name, ",= ") {
			bad("peer %q at %q: want a name and https://IP:PORT", p.Name, p.URL)
		}
		if names[p.Name] || urls[p.URL] {
			bad("peer %q at %q: twice", p.Name, p.URL)
		}
		names[p.Name], urls[p.URL] = true, true
	}
	if !names[in.Member] {
		bad("member %q is not among the peers", in.Member)
	}
	return errors.Join(errs...)
}

// InitialCluster returns the peers in etcd's notation.
func (in Intent) InitialCluster() string {
	var parts []string
	for _, p := range in.Peers {
		parts = append(parts, p.Name+"="+p.URL)
	}
	return strings.Join(parts, ",")
}

// IDs returns the IDs that etcd will give, or has given, to the member and the cluster. Those
// of a new cluster follow from its token and peers.
func (in Intent) IDs() (member, cluster uint64, err error) {
	if in.MemberID != "" {
		m, err := types.IDFromString(in.MemberID)
		if err != nil {
			return 0, 0, err
		}
		c, err := types.IDFromString(in.ClusterID)
		return uint64(m), uint64(c), err
	}
	urls, err := types.NewURLsMap(in.InitialCluster())
	if err != nil {
		return 0, 0, err
	}
	cl, err := membership.NewClusterFromURLsMap(nil, in.Token, urls)
	if err != nil {
		return 0, 0, err
	}
	return uint64(cl.MemberByName(in.Member).ID), uint64(cl.ID()), nil
}

// Advance records that the machine is now the given member, or no longer is.
func (in Intent) Advance(stateDir string, to State, member, cluster uint64) error {
	in.State, in.Changed = to, time.Now().UTC()
	in.MemberID, in.ClusterID = wire.ID(member), wire.ID(cluster)
	return in.Write(stateDir)
}

// MarkRemoved records that the cluster has removed this machine's member, so that the machine
// stays out. It is for a member that had stopped before it could learn that itself. It does
// nothing if the removal is already recorded, or there is no intent.
func MarkRemoved(stateDir string) error {
	in, err := ReadIntent(stateDir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil || in.State == Removed:
		return err
	}
	member, cluster, err := in.IDs()
	if err != nil {
		return err
	}
	return in.Advance(stateDir, Removed, member, cluster)
}

// ClusterOf returns the ID of the cluster to which the machine with this state directory belongs.
func ClusterOf(stateDir string) (uint64, error) {
	in, err := ReadIntent(stateDir)
	if err != nil {
		return 0, err
	}
	if in.State == Removed {
		return 0, ErrRemoved
	}
	_, cluster, err := in.IDs()
	return cluster, err
}

// MayHaveIntent reports whether the machine is a master, or may be one whose state only root can read.
func MayHaveIntent(stateDir string) bool {
	_, err := os.Stat(IntentFile(stateDir))
	return !errors.Is(err, fs.ErrNotExist)
}
