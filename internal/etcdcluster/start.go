package etcdcluster

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"go.etcd.io/etcd/server/v3/embed"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// startPlan says how to start a member.
type startPlan struct {
	state          string // embed.ClusterStateFlagNew or …Existing
	initialCluster string // etcd reads it only if there is no log
	token          string

	// Both IDs must be those that etcd then has; zero: not known in advance.
	memberID, clusterID uint64

	intent        Intent    // to be recorded as used once the member exists
	restart       bool      // the member has data
	at            addresses // where the members are, according to its data
	known         []string  // the IDs of all present and former members, according to its data
	clearLeftover bool      // the first start was interrupted before there was a log
	notes         []string
}

// decideStart ensures that a restart never changes which member a machine is. Only one branch
// creates a cluster and only one joins, and both need a pending intent and no data. in is nil if
// the machine has no intent. Errors are refusals that say what to do.
func decideStart(cfg Config, in *Intent, d dataState) (startPlan, error) {
	if in != nil && in.Cluster != cfg.Cluster {
		return startPlan{}, refuse(ErrOtherCluster, "the intent in %s is for cluster %q, the configuration names %q", cfg.StateDir, in.Cluster, cfg.Cluster).
			WithHint("set the right name in the configuration, or clear the machine for another cluster: move %s and %s away", cfg.StateDir, cfg.DataDir)
	}
	if in != nil && in.Member != cfg.Name {
		return startPlan{}, refuse(ErrOtherMember, "the intent in %s is for member %q, this is %q", cfg.StateDir, in.Member, cfg.Name).
			WithHint("start with --name %s", in.Member)
	}
	if d.removed || in != nil && in.State == Removed {
		return startPlan{}, refuse(ErrRemoved, "member %s (%s)", cfg.Name, idString(d.memberID)).
			WithHint("hactl etcd member replace %s, on this machine, makes it a member again", cfg.Name)
	}
	switch {
	case d.wal && !d.db:
		return startPlan{}, refuse(ErrDataLost, "%s has a log but no database", cfg.DataDir).
			WithHint("%s", replaceHint(cfg.Name))
	case d.wal:
		return restart(cfg, in, d)
	case in == nil && d.db:
		return startPlan{}, refuse(ErrDataLost, "%s has a database but no log", cfg.DataDir).
			WithHint("%s", replaceHint(cfg.Name))
	case in == nil:
		return startPlan{}, refuse(ErrNoIntent, "no %s and no data in %s", intentFile, cfg.DataDir).
			WithHint("hactl bootstrap creates a cluster, hactl join joins one; hactl etcd member replace %s replaces a lost member by this machine", cfg.Name)
	case in.State == Used:
		return startPlan{}, refuse(ErrDataLost, "it was member %s (%s) of cluster %s and has no data in %s; if it rejoined with the old id, it could vote twice",
			in.Member, in.MemberID, in.Cluster, cfg.DataDir).
			WithHint("put the data back; or %s", replaceHint(cfg.Name))
	default:
		return firstStart(cfg, *in, d)
	}
}

// firstStart returns the plan for a first start, with a pending intent.
func firstStart(cfg Config, in Intent, d dataState) (startPlan, error) {
	p := startPlan{state: embed.ClusterStateFlagNew, initialCluster: in.initialCluster(), token: in.Token, intent: in}
	// The folder was empty in WriteIntent. So these files are from a first start that was
	// interrupted before there was a log, and so before any vote.
	p.clearLeftover = d.db
	if in.Action == Join {
		p.state = embed.ClusterStateFlagExisting
	}
	var err error
	if p.memberID, p.clusterID, err = in.ids(); err != nil {
		return startPlan{}, err
	}
	i := slices.IndexFunc(in.Peers, func(q Peer) bool { return q.Name == in.Member })
	if own := in.Peers[i].URL; own != cfg.PeerURL {
		return startPlan{}, refuse(ErrOtherMember, "the intent has %s at %s, the configuration at %s", in.Member, own, cfg.PeerURL).
			WithHint("set the master's address in the configuration to the one in %s/%s", cfg.StateDir, intentFile)
	}
	return p, nil
}

// restart returns the plan for a start with data, which alone decide which member the machine
// is.
func restart(cfg Config, in *Intent, d dataState) (startPlan, error) {
	p := startPlan{restart: true, state: embed.ClusterStateFlagExisting, memberID: d.memberID, clusterID: d.clusterID}
	p.initialCluster, p.token = cfg.Name+"="+cfg.PeerURL, cfg.Cluster // not used, because there is a log
	p.at, p.known = addresses{d.peerURLs, d.others}, d.known
	if d.name != "" && d.name != cfg.Name {
		return startPlan{}, refuse(ErrOtherMember, "%s holds the data of %s, this is %s", cfg.DataDir, d.name, cfg.Name).
			WithHint("start with --name %s, or put this member's own data there", d.name)
	}
	if len(d.peerURLs) > 0 && !slices.Contains(d.peerURLs, cfg.PeerURL) {
		p.notes = append(p.notes, fmt.Sprintf("the cluster looks for this member at %v, the configuration has it at %s: hactl bootstrap tells the others", d.peerURLs, cfg.PeerURL))
	}
	if in == nil {
		p.intent = Intent{
			Version: intentVersion, Action: Join, Cluster: cfg.Cluster, Token: cfg.Cluster, Member: cfg.Name,
			Peers: []Peer{{cfg.Name, cfg.PeerURL}}, Created: time.Now().UTC(), State: Pending,
		}
		p.notes = append(p.notes, "the data have no intent beside them: adopted as they are")
		return p, nil
	}
	p.intent = *in
	member, cluster, err := in.ids()
	if err != nil {
		return startPlan{}, err
	}
	if cluster != d.clusterID {
		return startPlan{}, refuse(ErrOtherCluster, "%s holds cluster %s, this machine belongs to %s (%s)", cfg.DataDir, idString(d.clusterID), idString(cluster), in.Cluster).
			WithHint("put the data of %s back in %s", in.Cluster, cfg.DataDir)
	}
	if member != d.memberID {
		return startPlan{}, refuse(ErrOtherMember, "%s holds member %s, this machine is %s (%s)", cfg.DataDir, idString(d.memberID), idString(member), in.Member).
			WithHint("put this machine's own data back in %s: two members must not run from one copy", cfg.DataDir)
	}
	return p, nil
}

// replaceHint says how a member that has lost its data gets them back.
func replaceHint(member string) string {
	return fmt.Sprintf("while other masters have the data: hactl etcd member replace %s, on this machine; if none has: hactl restore, from a backup", member)
}

func refuse(cause error, format string, args ...any) *exitcode.Error {
	return exitcode.Errorf(exitcode.Refused, "%w: %s", cause, fmt.Sprintf(format, args...))
}

// prepare reads the machine's intent and data, and decides how to start.
func (m *Member) prepare() (startPlan, error) {
	var in *Intent
	switch got, err := ReadIntent(m.cfg.StateDir); {
	case err == nil:
		in = &got
	case !errors.Is(err, fs.ErrNotExist):
		return startPlan{}, exitcode.Errorf(exitcode.Refused, "read the intent: %w", err).
			WithHint("repair the file: it records which member this machine is")
	}
	d, err := readData(m.cfg.DataDir)
	if errors.Is(err, ErrInUse) {
		return startPlan{}, err
	}
	if err := removeDefragCopies(m.cfg.DataDir); err != nil { // before anything is written: they may fill the disk
		m.cfg.Logger.Warn("cannot remove the copy of an interrupted defragmentation", "member", m.cfg.Name, "err", err)
	}
	if err := m.checkData(d, err); err != nil {
		return startPlan{}, exitcode.Errorf(exitcode.Failed, "etcd member %s: %w", m.cfg.Name, err).
			WithHint("look at the disk; the agent fetches the data anew while the others are a quorum, or at once: %s", replaceHint(m.cfg.Name))
	}
	p, err := decideStart(m.cfg, in, d)
	if err != nil {
		return startPlan{}, err
	}
	for _, note := range p.notes {
		m.cfg.Logger.Warn("start of the etcd member", "member", m.cfg.Name, "note", note)
	}
	if p.clearLeftover {
		aside := fmt.Sprintf("%s.interrupted-%d", m.cfg.DataDir, time.Now().Unix())
		m.cfg.Logger.Warn("a first start was interrupted: its incomplete data were moved aside", "member", m.cfg.Name, "to", aside)
		if err := moveAside(m.cfg.DataDir, aside); err != nil {
			return startPlan{}, err
		}
	}
	return p, nil
}
