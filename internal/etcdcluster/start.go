package etcdcluster

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"go.etcd.io/etcd/server/v3/embed"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// startPlan says how to start a member.
type startPlan struct {
	state          string // embed.ClusterStateFlagNew or …Existing
	initialCluster string // etcd reads it only if there is no log
	token          string

	// Both IDs must be those that etcd then has; zero: not known in advance.
	memberID, clusterID uint64

	intent        etcddata.Intent // to be recorded as used once the member exists
	restart       bool            // the member has data
	at            addresses       // where the members are, according to its data
	known         []string        // the IDs of all present and former members, according to its data
	clearLeftover bool            // the first start was interrupted before there was a log
	notes         []string
}

// decideStart ensures that a restart never changes which member a machine is. Only one branch
// creates a cluster and only one joins, and both need a pending intent and no data. in is nil if
// the machine has no intent. Errors are refusals that say what to do.
func decideStart(cfg etcdconf.Config, in *etcddata.Intent, d etcddata.Identity) (startPlan, error) {
	if in != nil && in.Cluster != cfg.Cluster {
		return startPlan{}, refuse(ErrOtherCluster, "the intent in %s is for cluster %q, the configuration names %q", cfg.StateDir, in.Cluster, cfg.Cluster).
			WithHint("set the right name in the configuration, or clear the machine for another cluster: move %s and %s away", cfg.StateDir, cfg.DataDir)
	}
	if in != nil && in.Member != cfg.Name {
		return startPlan{}, refuse(etcddata.ErrOtherMember, "the intent in %s is for member %q, this is %q", cfg.StateDir, in.Member, cfg.Name).
			WithHint("start with --name %s", in.Member)
	}
	if removed := in != nil && in.State == etcddata.Removed; d.Removed || removed {
		return startPlan{}, refuse(etcddata.ErrRemoved, "member %s (%s)", cfg.Name, wire.ID(d.MemberID)).
			WithHint("hactl etcd member replace %s, on this machine, makes it a member again", cfg.Name)
	}
	switch {
	case d.WAL && !d.DB:
		return startPlan{}, refuse(etcddata.ErrDataLost, "%s has a log but no database", cfg.DataDir).
			WithHint("%s", replaceHint(cfg.Name))
	case d.WAL:
		return restart(cfg, in, d)
	case in == nil && d.DB:
		return startPlan{}, refuse(etcddata.ErrDataLost, "%s has a database but no log", cfg.DataDir).
			WithHint("%s", replaceHint(cfg.Name))
	case in == nil:
		return startPlan{}, refuse(ErrNoIntent, "no %s and no data in %s", layout.EtcdIntentName, cfg.DataDir).
			WithHint("hactl bootstrap creates a cluster, hactl join joins one; hactl etcd member replace %s replaces a lost member by this machine", cfg.Name)
	case in.State == etcddata.Used:
		return startPlan{}, refuse(etcddata.ErrDataLost,
			"it was member %s (%s) of cluster %s and has no data in %s; if it rejoined with the old id, it could vote twice",
			in.Member, in.MemberID, in.Cluster, cfg.DataDir).
			WithHint("put the data back; or %s", replaceHint(cfg.Name))
	default:
		return firstStart(cfg, *in, d)
	}
}

// firstStart returns the plan for a first start, with a pending intent.
func firstStart(cfg etcdconf.Config, in etcddata.Intent, d etcddata.Identity) (startPlan, error) {
	p := startPlan{state: embed.ClusterStateFlagNew, initialCluster: in.InitialCluster(), token: in.Token, intent: in}
	// The directory was empty in WriteIntent. So these files are from a first start that was
	// interrupted before there was a log, and so before any vote.
	p.clearLeftover = d.DB
	if in.Action == etcddata.Join {
		p.state = embed.ClusterStateFlagExisting
	}
	var err error
	if p.memberID, p.clusterID, err = in.IDs(); err != nil {
		return startPlan{}, err
	}
	i := slices.IndexFunc(in.Peers, func(q etcddata.Peer) bool { return q.Name == in.Member })
	if own := in.Peers[i].URL; own != cfg.PeerURL {
		return startPlan{}, refuse(etcddata.ErrOtherMember, "the intent has %s at %s, the configuration at %s", in.Member, own, cfg.PeerURL).
			WithHint("set the master's address in the configuration to the one in %s/%s", cfg.StateDir, layout.EtcdIntentName)
	}
	return p, nil
}

// restart returns the plan for a start with data, which alone decides which member the machine
// is.
func restart(cfg etcdconf.Config, in *etcddata.Intent, d etcddata.Identity) (startPlan, error) {
	p := startPlan{restart: true, state: embed.ClusterStateFlagExisting, memberID: d.MemberID, clusterID: d.ClusterID}
	p.initialCluster, p.token = cfg.Name+"="+cfg.PeerURL, cfg.Cluster // not used, because there is a log
	p.at, p.known = addresses{d.PeerURLs, d.Others}, d.Known
	if d.Name != "" && d.Name != cfg.Name {
		return startPlan{}, refuse(etcddata.ErrOtherMember, "%s holds the data of %s, this is %s", cfg.DataDir, d.Name, cfg.Name).
			WithHint("start with --name %s, or put this member's own data there", d.Name)
	}
	if len(d.PeerURLs) > 0 && !slices.Contains(d.PeerURLs, cfg.PeerURL) {
		p.notes = append(p.notes, fmt.Sprintf("the cluster looks for this member at %v, the configuration has it at %s: hactl bootstrap tells the others",
			d.PeerURLs, cfg.PeerURL))
	}
	if in == nil {
		p.intent = etcddata.NewIntent(cfg.Cluster, cfg.Name, []etcddata.Peer{cfg.Peer()})
		p.intent.Action = etcddata.Join
		p.notes = append(p.notes, "the data has no intent: it is adopted as it is")
		return p, nil
	}
	p.intent = *in
	member, cluster, err := in.IDs()
	if err != nil {
		return startPlan{}, err
	}
	if cluster != d.ClusterID {
		return startPlan{}, refuse(ErrOtherCluster, "%s holds cluster %s, this machine belongs to %s (%s)",
			cfg.DataDir, wire.ID(d.ClusterID), wire.ID(cluster), in.Cluster).
			WithHint("put the data of %s back in %s", in.Cluster, cfg.DataDir)
	}
	if member != d.MemberID {
		return startPlan{}, refuse(etcddata.ErrOtherMember, "%s holds member %s, this machine is %s (%s)",
			cfg.DataDir, wire.ID(d.MemberID), wire.ID(member), in.Member).
			WithHint("put this machine's own data back in %s: two members must not run from one copy", cfg.DataDir)
	}
	return p, nil
}

// replaceHint says how a member that has lost its data gets it back.
func replaceHint(member string) string {
	return fmt.Sprintf("while other masters have the data: hactl etcd member replace %s, on this machine; if none has: hactl restore, from a backup", member)
}

func refuse(cause error, format string, args ...any) *exitcode.Error {
	return exitcode.Errorf(exitcode.Refused, "%w: %s", cause, fmt.Sprintf(format, args...))
}

// prepare reads the machine's intent and data, and decides how to start.
func (m *Member) prepare() (startPlan, error) {
	var in *etcddata.Intent
	switch got, err := etcddata.ReadIntent(m.cfg.StateDir); {
	case err == nil:
		in = &got
	case !errors.Is(err, fs.ErrNotExist):
		return startPlan{}, exitcode.Errorf(exitcode.Refused, "read the intent: %w", err).
			WithHint("repair the file: it records which member this machine is")
	}
	d, err := etcddata.ReadIdentity(m.cfg.DataDir)
	if errors.Is(err, etcddata.ErrInUse) {
		return startPlan{}, err
	}
	if err := etcddata.RemoveDefragCopies(m.cfg.DataDir); err != nil { // before anything is written: they may fill the disk
		m.cfg.Logger.Warn("cannot remove the copy of an interrupted defragmentation", "member", m.cfg.Name, "err", err)
	}
	if err := m.checkData(d, err); err != nil {
		return startPlan{}, exitcode.Errorf(exitcode.Failed, "etcd member %s: %w", m.cfg.Name, err).
			WithHint("check the disk; the agent rebuilds the member while the others are a quorum; to do it now, %s", replaceHint(m.cfg.Name))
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
		m.cfg.Logger.Warn("a first start was interrupted: its incomplete data was moved aside", "member", m.cfg.Name, "to", aside)
		if err := etcddata.MoveAside(m.cfg.DataDir, aside); err != nil {
			return startPlan{}, err
		}
	}
	return p, nil
}

// checkData returns an error if the data that d describes are damaged. It reads all of it
// only if the last start died while it read the data, because etcd exits its process over a
// damaged database without leaving a trace.
func (m *Member) checkData(d etcddata.Identity, readErr error) error {
	err := readErr
	if err == nil && d.WAL && d.DB && etcddata.CurrentNote(m.cfg.StateDir, layout.EtcdStartingName) != "" {
		m.cfg.Logger.Info("the last start was interrupted: the whole database is read first", "member", m.cfg.Name)
		err = etcddata.ReadAllPages(m.cfg.DataDir)
	}
	switch {
	case errors.Is(err, etcddata.ErrInUse):
		return err
	case err != nil:
		return etcddata.RecordUnreadable(m.cfg.StateDir, err)
	case !d.WAL:
		return nil
	}
	err = etcddata.WriteNote(m.cfg.StateDir, layout.EtcdStartingName, "it reads its data")
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the data is from elsewhere, without an intent
	}
	return err
}
