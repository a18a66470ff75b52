package etcdcluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

const (
	// bootWait is how long a member waits for unreachable masters if no other member serves: they may be
	// booting, too, and have newer data.
	bootWait = 5 * time.Second
	// holdPause is the mean pause before it asks again. It varies, so that of two members that hold back
	// for each other, one goes first.
	holdPause = 500 * time.Millisecond
	// damagedPause replaces holdPause for a damaged member, which may wait for days.
	damagedPause = 4 * time.Second
)

// noteForgotten is called just before Raft panics over entries that the member once had.
func (m *Member) noteForgotten() {
	if err := etcddata.WriteNote(m.cfg.StateDir, layout.EtcdOutdatedName, forgotWhy); err != nil {
		m.cfg.Logger.Error("the agent cannot be told that the member is outdated", "member", m.cfg.Name, "err", err)
	}
}

// awaitVote returns once the member may take part in elections, or a refusal. From then on, until
// leave is called, the others are told that it runs.
func (m *Member) awaitVote(ctx context.Context, plan startPlan) (leave func(), err error) {
	said := ""
	for began := time.Now(); ; {
		// The mark comes first. So of two members that ask at the same time, at least one sees the other.
		if leave, err = etcddata.LockPart(m.cfg.StateDir, etcddata.RunningPart); err != nil || !plan.restart {
			return leave, err
		}
		s, silent := m.compareHistories(ctx, len(plan.at.others) == 0)
		next, why := s.decide()
		settled := slices.ContainsFunc(s.peers, func(p peerHistory) bool { return p.Serves || p.Led })
		if next == proceed && silent > 0 && !settled && s.mayBeOutdated() && time.Since(began) < bootWait {
			next, why = holdBack, "not all masters have said how recent their data is"
		}
		if next == proceed {
			return leave, m.noteDiverged("")
		}
		leave()
		if next != holdBack {
			return leave, m.refuseToRun(next, why)
		}
		if why != said {
			said = why
			m.cfg.Logger.Info("etcd member waits", "member", m.cfg.Name, "why", why)
		}
		m.extendStartTimeout()
		m.status("waiting: %s", why)
		pause := holdPause
		if s.damaged {
			pause = damagedPause
		}
		if !sleep.For(ctx, pause/2+rand.N(pause)) {
			return leave, nil
		}
	}
}

// mayBeOutdated reports whether unreachable masters may have newer data. That includes a sole voter, whose
// disk may be from before the others joined, but not its first start after a restore or a recovery.
func (s historyView) mayBeOutdated() bool {
	return len(s.voters) > 1 || s.own.Last.Index > etcddata.FirstIndex
}

// guardHistory returns why a running member must stop, or nil when ctx ends. Others may have gone on
// from older data while it had no leader.
func (m *Member) guardHistory(ctx context.Context, led func() bool) error {
	was := true
	for range sleep.Ticks(ctx, askEvery) {
		is := led()
		if !is || !was {
			s, _ := m.compareHistories(ctx, true)
			if next, why := s.decide(); next == diverged {
				return m.refuseToRun(next, why)
			}
		}
		was = is
	}
	return nil
}

// refuseToRun records why the member does not run, and returns the refusal.
func (m *Member) refuseToRun(c historyAction, why string) error {
	if c == outdated {
		return errors.Join(refuse(ErrOutdated, "%s: %s", m.cfg.Name, why).
			WithHint("its agent rebuilds it, and keeps the old data aside; without the agent: hactl etcd member replace %s, on this machine", m.cfg.Name),
			etcddata.WriteNote(m.cfg.StateDir, layout.EtcdOutdatedName, why), m.noteDiverged(""))
	}
	return errors.Join(refuse(ErrDiverged, "%s: %s", m.cfg.Name, why).
		WithHint("choose the data to keep: hactl recover --keep MASTER"), m.noteDiverged(why))
}

// noteDiverged records why the member has diverged, or with "" that it has not. For the API server a
// change is an exchange of the data, because other members answer it while this one stays out.
func (m *Member) noteDiverged(why string) error {
	was := etcddata.Diverged(m.cfg.StateDir)
	if was == why {
		return nil
	}
	if was == "" || why == "" {
		if err := etcddata.NoteExchange(m.cfg.StateDir, true); err != nil {
			return err
		}
	}
	if why == "" {
		return etcddata.RemoveNote(m.cfg.StateDir, layout.EtcdDivergedName)
	}
	return etcddata.WriteNote(m.cfg.StateDir, layout.EtcdDivergedName, why)
}

// compareHistories asks the other masters, and also returns how many did not answer. Reading who the
// voters are takes the whole log. So that is left out if there is a leader, unless the caller insists.
// A log that cannot be read is etcd's to report.
func (m *Member) compareHistories(ctx context.Context, withVoters bool) (s historyView, silent int) {
	if m.cfg.Histories == nil {
		return s, 0
	}
	if etcddata.Differs(m.cfg.StateDir) {
		return m.damagedView(ctx), 0
	}
	own, err := etcddata.ReadHistory(m.cfg.StateDir, m.cfg.DataDir, 0)
	if err != nil || own.ClusterID == "" {
		return s, 0
	}
	s = historyView{own: own, forgot: etcddata.Outdated(m.cfg.StateDir) != "", diverged: etcddata.Diverged(m.cfg.StateDir)}
	told, led := m.cfg.Histories(ctx, own), false
	for _, h := range told {
		if h.ClusterID == own.ClusterID && h.MemberID != own.MemberID {
			p := peerHistory{h, m.conflicts(own, h)}
			s.peers, led, withVoters = append(s.peers, p), led || p.Led, withVoters || p.conflicts
		}
	}
	if !led || withVoters || s.diverged != "" {
		s.voters = etcddata.ReadVoters(m.cfg.DataDir)
	}
	return s, m.cfg.Others - len(told)
}

// damagedView is what an outvoted member sees. It has no history to compare, and only asks who has a leader.
func (m *Member) damagedView(ctx context.Context) historyView {
	s := historyView{damaged: true}
	in, err := etcddata.ReadIntent(m.cfg.StateDir)
	if err != nil {
		return s
	}
	for _, h := range m.cfg.Histories(ctx, etcddata.History{ClusterID: in.ClusterID, MemberID: in.MemberID}) {
		if h.ClusterID == in.ClusterID {
			s.peers = append(s.peers, peerHistory{History: h})
		}
	}
	return s
}

// conflicts compares the two logs at the last acknowledged entry of the one that is behind.
func (m *Member) conflicts(own, other etcddata.History) bool {
	if other.Asked.Index != 0 {
		return other.Asked != own.Acknowledged
	}
	if other.Acknowledged.Index > own.Acknowledged.Index {
		return false // its log no longer reaches back that far
	}
	here, err := etcddata.ReadHistory(m.cfg.StateDir, m.cfg.DataDir, other.Acknowledged.Index)
	return err == nil && here.Asked.Index != 0 && here.Asked != other.Acknowledged
}
