package etcdcluster

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// generationEvery is how often a member compares its file with the records in etcd. A new
// member has no data yet when it begins to serve.
const generationEvery = 10 * time.Second

// keepGeneration keeps the file up to date with the records in etcd until ctx ends.
func (m *Member) keepGeneration(ctx context.Context, s *etcdserver.EtcdServer) {
	for range sleep.Rounds(ctx, generationEvery) {
		if err := m.recordGeneration(ctx, s); err != nil && ctx.Err() == nil {
			m.cfg.Logger.Warn("cannot record the cluster's generation", "member", m.cfg.Name, "err", err)
		}
	}
}

func (m *Member) recordGeneration(ctx context.Context, s *etcdserver.EtcdServer) error {
	resp, err := s.Range(ctx, &etcdserverpb.RangeRequest{Key: []byte(layout.KeyGenerations),
		RangeEnd: []byte(clientv3.GetPrefixRangeEnd(layout.KeyGenerations)), Serializable: true})
	if err != nil || len(resp.GetKvs()) == 0 {
		return err
	}
	now := etcddata.LatestGeneration(wire.ID(uint64(s.Cluster().ID())), resp.GetKvs())
	was, err := etcddata.ReadGeneration(m.cfg.StateDir)
	if err == nil && was.Number == now.Number && was.Labelled == now.Labelled && slices.Equal(was.Ancestors, now.Ancestors) {
		return nil
	}
	return now.Save(m.cfg.StateDir)
}

// askEvery is how often a member without a leader asks whether the cluster has continued
// without it.
const askEvery = 5 * time.Second

// checkOvertaken asks the other masters, and returns a refusal if the cluster with the given ID
// has been replaced, because its members must not become a quorum again beside the new one. A
// member that served while another one was recovered continues, and hactl status reports two
// clusters.
func (m *Member) checkOvertaken(ctx context.Context, clusterID uint64) error {
	if m.cfg.Generations == nil {
		return nil
	}
	own, err := etcddata.ReadGeneration(m.cfg.StateDir)
	if err != nil || own.ClusterID != wire.ID(clusterID) {
		own = etcddata.Generation{Number: 1, ClusterID: wire.ID(clusterID), Cause: etcddata.Founding} // data without an intent
	}
	told := m.cfg.Generations(ctx)
	for _, t := range told {
		m.answered[t.By] = true
	}
	g, ok := etcddata.Overtaken(own, etcddata.GenerationsIn(told))
	if !ok {
		return nil
	}
	if !etcddata.Yields(m.cfg.StateDir, m.cfg.DataDir, g) {
		if m.otherCluster != g.ClusterID {
			m.cfg.Logger.Warn("the cluster was recovered elsewhere while this member served: there are now two clusters", "member", m.cfg.Name, "other", g.String())
			m.otherCluster = g.ClusterID
		}
		return nil
	}
	refusal := refuse(ErrOvertaken, "the data of %s is of cluster %s, the others are in %s", m.cfg.Name, wire.ID(clusterID), g)
	if g.Cause == etcddata.Restoring {
		return refusal.WithHint("hactl restore, with the same backup, lets this machine join them; its old data is kept aside")
	}
	return refusal.WithHint("its agent makes it a member again automatically, and keeps its old data aside; "+
		"without the agent: hactl etcd member replace %s, on this machine", m.cfg.Name)
}

// guardGeneration returns why the member must stop, or nil when ctx ends. It asks the other
// masters while there is no leader, and also with a leader until each of them has answered
// once: if all get their power back at the same time, the members of an old cluster may find
// each other first.
func (m *Member) guardGeneration(ctx context.Context, clusterID uint64, led func() bool) error {
	var since time.Time // since when it has had a leader
	for range sleep.Ticks(ctx, askEvery) {
		switch {
		case !led():
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		}
		known := len(m.answered) >= m.cfg.Others
		if sure := known || time.Since(since) >= settled; !since.IsZero() && sure {
			if err := etcddata.RemoveNote(m.cfg.StateDir, layout.EtcdAbsencesName); err != nil {
				m.cfg.Logger.Warn("could not clear the recorded downtime of the member", "member", m.cfg.Name, "err", err)
			}
			continue
		}
		if err := m.checkOvertaken(ctx, clusterID); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// settled is how long a member must have followed a leader before its writes count. Masters
// that get their power back at the same time are all up by then.
const settled = 10 * time.Minute
