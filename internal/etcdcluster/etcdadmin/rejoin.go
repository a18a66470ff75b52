package etcdadmin

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// MayRebuild reports whether the member with this ID is corrupt, because the members say that
// its data differs from that of the others, and whether the others can do without it. They can if
// the undamaged ones are a quorum, and there is no learner, which would be another member that is
// being rebuilt. Both are false if the cluster has no such member at peerURL.
func MayRebuild(ms []MemberStatus, id, peerURL string) (corrupt, dispensable bool) {
	dispensable = true
	voters, healthy, mine := 0, 0, false
	for _, m := range onlyMembers(ms) {
		switch {
		case m.IDText == id:
			corrupt, mine = m.isCorrupt(), slices.Contains(m.PeerURLs, peerURL)
			voters++
		case m.Role == Learner:
			dispensable = false
		default:
			voters++
			if m.Healthy() && !m.isCorrupt() {
				healthy++
			}
		}
	}
	return corrupt && mine, dispensable && mine && healthy >= majority.Of(voters)
}

// Rejoin makes this machine, whose member must not run, a new member of the others' cluster, as
// Replace does. If several members are damaged, none can join before all have left. So then it first
// removes this one, provided that a majority agrees.
func (a *Admin) Rejoin(ctx context.Context, cfg etcdconf.Config) (Replacement, error) {
	ms, err := a.Members(ctx)
	if err != nil {
		return Replacement{}, err
	}
	if err := cmp.Or(checkSameAddress(ms, cfg), checkSpaceForNewData(ms, cfg)); err != nil { // before the old member is removed
		return Replacement{}, err
	}
	damaged := slices.DeleteFunc(slices.Clone(ms), func(m MemberStatus) bool { return !m.isCorrupt() })
	i := slices.IndexFunc(damaged, func(m MemberStatus) bool { return slices.Contains(m.PeerURLs, cfg.PeerURL) })
	if i >= 0 && len(damaged) > 1 && a.Agree(ctx, ms, damaged[i].IDText) {
		if _, err := a.Do(ctx, Step{Remove, cfg.Peer(), damaged[i].IDText, "its data is damaged"}); err != nil {
			return Replacement{}, err
		}
	}
	return a.Replace(ctx, cfg)
}

// CanReturn reports whether the member with this ID, which is to be rebuilt, still belongs to
// the cluster and still has its data.
func CanReturn(ms []MemberStatus, id string, cfg etcdconf.Config) bool {
	return etcddata.HasData(cfg.DataDir) && !etcddata.Rejoined(cfg.StateDir) &&
		slices.ContainsFunc(ms, func(m MemberStatus) bool { return m.IDText == id && !m.Unlisted })
}

// RebuiltSince reports whether data was put aside for a new member since t. If a member is
// damaged again so soon, something else is wrong, and each copy takes space on the disk.
func RebuiltSince(cfg etcdconf.Config, t time.Time) bool {
	for _, beside := range []string{cfg.DataDir, filepath.Join(cfg.DataDir, filepath.Base(cfg.DataDir))} {
		all, _ := filepath.Glob(beside + ".replaced-*")
		for _, dir := range all {
			if at, err := time.Parse(etcddata.AsideTime, dir[len(dir)-min(len(dir), len(etcddata.AsideTime)):]); err == nil && at.After(t) {
				return true
			}
		}
	}
	return false
}

// checkSameAddress returns a refusal if the cluster has the member with cfg's name at another
// address. That machine may only be off, and this one may have a copy of its disk.
func checkSameAddress(ms []MemberStatus, cfg etcdconf.Config) error {
	for _, m := range ms {
		if m.Name == cfg.Name && !m.Unlisted && len(m.PeerURLs) > 0 && !slices.Contains(m.PeerURLs, cfg.PeerURL) {
			return Step{Kind: AddLearner, Peer: cfg.Peer()}.refuse(
				"a new address: hactl bootstrap, on this machine; a copy of its disk: hactl reset --wipe-voter, on this machine",
				"the cluster has %s at %s, and this machine is %s", m.Name, wire.Hostname(m.PeerURLs[0]), wire.Hostname(cfg.PeerURL))
		}
	}
	return nil
}

// Successor returns the ID under which the cluster ms knows cfg's machine, if that is not the one in
// its intent: the disk is from before the member was last rebuilt.
func Successor(ms []MemberStatus, in etcddata.Intent, cfg etcdconf.Config) (id string, ok bool) {
	if !slices.ContainsFunc(ms, func(m MemberStatus) bool { return m.Role == Leader && m.ClusterID == in.ClusterID }) {
		return "", false
	}
	for _, m := range ms {
		if !m.Unlisted && !m.Reachable && m.Name == cfg.Name && slices.Contains(m.PeerURLs, cfg.PeerURL) {
			return m.IDText, m.IDText != in.MemberID
		}
	}
	return "", false
}
