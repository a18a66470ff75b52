package etcdcluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/internal/wire"
)

const (
	// roleEvery is how often to check the role; a new leader is noticed immediately.
	roleEvery = time.Second
	// workMax is how long a member may be doing work that blocks all reads, such as the
	// defragmentation of 8 GiB on a slow disk. After that it counts as hanging.
	workMax = 10 * time.Minute
)

// reportRole reports the member's role to the supervisor until ctx ends.
func (m *Member) reportRole(ctx context.Context, s *etcdserver.EtcdServer) {
	ticker := time.NewTicker(roleEvery)
	defer ticker.Stop()
	last := ""
	var known <-chan struct{} // the value of changed for whose leader the term is known
	for {
		changed := s.LeaderChangedNotify()
		if known != changed && s.Leader() != 0 && awaitTerm(ctx, s) == nil {
			known = changed
		}
		role := describeRole(s)
		sure := known == s.LeaderChangedNotify() || !strings.HasPrefix(role, "leader") // each term of a leader is an event
		if role != last && sure {
			m.status("%s", role)
			m.cfg.Logger.Info("role of the etcd member", "member", m.cfg.Name, "role", role)
			last = role
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-ticker.C:
		}
	}
}

// awaitTerm waits until the member has applied the first entry of a new leader. Until then, etcd
// names the new leader, but the old one's term.
func awaitTerm(ctx context.Context, s *etcdserver.EtcdServer) error {
	ctx, cancel := context.WithTimeout(ctx, roleEvery)
	defer cancel()
	return s.LinearizableReadNotify(ctx)
}

// describeRole returns the role for people, such as "leader, 3 members, term 4".
func describeRole(s *etcdserver.EtcdServer) string {
	n := len(s.Cluster().Members())
	lead := s.Leader()
	what := fmt.Sprintf("follower of %s", wire.MemberName(s.Cluster(), lead))
	self := s.Cluster().Member(s.MemberID()) // not s.IsLearner, which panics for a removed member
	switch {
	case self == nil:
		return "removed from the cluster"
	case lead == 0:
		return fmt.Sprintf("no leader, %d members, term %d", n, s.Term())
	case self.IsLearner:
		what = fmt.Sprintf("learner from %s", wire.MemberName(s.Cluster(), lead))
	case lead == s.MemberID():
		what = "leader"
	}
	return fmt.Sprintf("%s, %d members, term %d", what, n, s.Term())
}

// feedWatchdog sends WATCHDOG=1 after each read that the member answers, and not otherwise, so
// that the supervisor notices a member that hangs.
func (m *Member) feedWatchdog(ctx context.Context, s *etcdserver.EtcdServer) {
	ticker := time.NewTicker(m.cfg.WatchdogEvery)
	defer ticker.Stop()
	answers := make(chan error, 1)
	asked := time.Time{} // when the present read began; zero: there is none
	for {
		if asked.IsZero() {
			asked = time.Now()
			go func() { answers <- selfRead(ctx, s) }()
		}
		select {
		case <-ctx.Done():
			return // the read ends with ctx, or with the process
		case err := <-answers:
			m.metrics.selfRead.Set(time.Since(asked).Seconds())
			if err == nil {
				m.cfg.Notify("WATCHDOG=1")
			} else if ctx.Err() == nil {
				m.metrics.selfReadErrors.Inc()
				m.cfg.Logger.Warn("the member does not respond to its own read", "member", m.cfg.Name, "err", err)
			}
			asked = time.Time{}
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
		case <-ticker.C:
			if took := time.Since(asked); took < workMax && ownWork() != "" {
				m.cfg.Notify("WATCHDOG=1")
			} else {
				m.metrics.selfReadErrors.Inc()
				m.cfg.Logger.Warn("the member does not respond to its own read", "member", m.cfg.Name, "took", took)
			}
		}
	}
}

// selfRead reads a key from the member's own store; it needs no other member.
func selfRead(ctx context.Context, s *etcdserver.EtcdServer) error {
	resp, err := s.Range(ctx, &etcdserverpb.RangeRequest{Key: []byte("hactl"), Serializable: true, CountOnly: true})
	if err == nil && resp == nil {
		return errors.New("no answer")
	}
	return err
}

// ownWork returns the work of this process's member that now blocks all reads, or "".
func ownWork() string {
	families, err := prometheus.DefaultGatherer.Gather()
	if err != nil && len(families) == 0 {
		return ""
	}
	signs := etcdadmin.WorkGauges()
	for _, f := range families {
		if at := signs[f.GetName()]; at != "" && len(f.GetMetric()) > 0 && f.GetMetric()[0].GetGauge().GetValue() > 0 {
			return at
		}
	}
	return ""
}
