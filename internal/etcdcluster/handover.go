package etcdcluster

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver"

	"github.com/hactl/hactl/internal/etcdcluster/additions/election"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

// handOver moves the leadership to another member while this one still serves, so that the
// others need not wait for an election. It skips members that are stopping, too.
func (m *Member) handOver(s *etcdserver.EtcdServer) {
	if s.Leader() != s.MemberID() {
		return
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), etcdconf.MoveTimeout)
	defer cancel()
	to, err := election.HandOver(ctx, m.cfg, s)
	switch {
	case errors.Is(err, election.ErrNoOtherVoter):
		m.cfg.Logger.Info("no other voter can take over the leadership", "member", m.cfg.Name)
	case err != nil:
		m.metrics.moves.WithLabelValues("failed").Inc()
		m.cfg.Logger.Warn("leadership was not handed over", "member", m.cfg.Name, "err", err)
	default:
		m.metrics.moves.WithLabelValues("ok").Inc()
		m.cfg.Logger.Info("leadership handed over", "member", m.cfg.Name, "to", wire.MemberName(s.Cluster(), to), "took", time.Since(began).Round(time.Millisecond))
	}
}
