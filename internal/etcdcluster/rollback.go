package etcdcluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/etcd/server/v3/storage/datadir"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
)

// These notes are beside the intent. They say why the member does not start.
const (
	outdatedFile = layout.EtcdOutdatedName
	divergedFile = layout.EtcdDivergedName
)

const (
	// bootWait is how long a member waits for silent masters if no other member serves: they may be
	// booting, too, and have newer data.
	bootWait = 5 * time.Second
	// holdPause is the mean pause before it asks again. It varies, so that of two members that hold back
	// for each other, one goes first.
	holdPause = 500 * time.Millisecond
	// damagedPause replaces holdPause for a damaged member, which may wait for days.
	damagedPause = 4 * time.Second
)

// Outdated returns why this machine's member has to be rebuilt although its data are whole, or "".
func Outdated(stateDir string) string { return readNote(stateDir, outdatedFile).whyIfCurrent(stateDir) }

// Diverged returns which masters lack writes that this machine's member has acknowledged, or "". A person
// must then decide which data to keep.
func Diverged(stateDir string) string { return readNote(stateDir, divergedFile).whyIfCurrent(stateDir) }

// Successor returns the ID under which the cluster ms knows cfg's machine, if that is not the one in
// its intent: the disk is from before the member was last rebuilt.
func Successor(ms []MemberStatus, in Intent, cfg Config) (id string, ok bool) {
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

// noteForgotten is called just before Raft panics over entries that the member once had.
func (m *Member) noteForgotten() {
	if err := writeNote(m.cfg.StateDir, outdatedFile, forgotWhy); err != nil {
		m.cfg.Logger.Error("the agent cannot be told that the member is outdated", "member", m.cfg.Name, "err", err)
	}
}

// awaitVote returns once the member may take part in elections, or a refusal. From then on, until
// leave is called, the others are told that it runs.
func (m *Member) awaitVote(ctx context.Context, plan startPlan) (leave func(), err error) {
	said := ""
	for began := time.Now(); ; {
		// The mark comes first. So of two members that ask at the same time, at least one sees the other.
		if leave, err = mark(m.cfg.StateDir, runningPart); err != nil || !plan.restart {
			return leave, err
		}
		s, silent := m.compareHistories(ctx, len(plan.at.others) == 0)
		next, why := s.decide()
		settled := slices.ContainsFunc(s.peers, func(p peerHistory) bool { return p.Serves || p.Led })
		if next == goOn && silent > 0 && !settled && s.mayBeOutdated() && time.Since(began) < bootWait {
			next, why = holdBack, "not all masters have said how recent their data are"
		}
		if next == goOn {
			return leave, m.noteDiverged("")
		}
		if leave(); next != holdBack {
			return leave, m.stayOut(next, why)
		}
		if why != said {
			said = why
			m.cfg.Logger.Info("etcd member waits", "member", m.cfg.Name, "why", why)
		}
		m.askForTime()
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

// mayBeOutdated reports whether silent masters may have newer data. That includes a sole voter, whose
// disk may be from before the others joined, but not its first start after a restore or a recovery.
func (s historySight) mayBeOutdated() bool {
	return len(s.voters) > 1 || s.own.Last.Index > firstIndex
}

// guardHistory returns why a running member must stop, or nil when ctx ends. Others may have gone on
// from older data while it had no leader.
func (m *Member) guardHistory(ctx context.Context, led func() bool) error {
	ticker := time.NewTicker(askEvery)
	defer ticker.Stop()
	for was := true; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		is := led()
		if !is || !was {
			s, _ := m.compareHistories(ctx, true)
			if next, why := s.decide(); next == diverged {
				return m.stayOut(next, why)
			}
		}
		was = is
	}
}

// stayOut records why the member does not run, and returns the refusal.
func (m *Member) stayOut(c course, why string) error {
	if c == outdated {
		return errors.Join(refuse(ErrOutdated, "%s: %s", m.cfg.Name, why).
			WithHint("its agent rebuilds it, and keeps the old data aside; without the agent: hactl etcd member replace %s, on this machine", m.cfg.Name),
			writeNote(m.cfg.StateDir, outdatedFile, why), m.noteDiverged(""))
	}
	return errors.Join(refuse(ErrDiverged, "%s: %s", m.cfg.Name, why).
		WithHint("choose the data to keep: hactl recover --keep MASTER"), m.noteDiverged(why))
}

// noteDiverged records why the member has diverged, or with "" that it has not. For the API server a
// change is an exchange of the data, because other members answer it while this one stays out.
func (m *Member) noteDiverged(why string) error {
	was := Diverged(m.cfg.StateDir)
	if was == why {
		return nil
	}
	if was == "" || why == "" {
		if err := noteExchange(m.cfg.StateDir, true); err != nil {
			return err
		}
	}
	if why == "" {
		return removeNote(m.cfg.StateDir, divergedFile)
	}
	return writeNote(m.cfg.StateDir, divergedFile, why)
}

// compareHistories asks the other masters, and also returns how many did not answer. Reading who the
// voters are takes the whole log. So that is left out if there is a leader, unless the caller insists.
// A log that cannot be read is etcd's to report.
func (m *Member) compareHistories(ctx context.Context, withVoters bool) (s historySight, silent int) {
	if m.cfg.Histories == nil {
		return s, 0
	}
	if differs(m.cfg.StateDir) {
		return m.damagedSight(ctx), 0
	}
	own, err := ReadHistory(m.cfg.StateDir, m.cfg.DataDir, 0)
	if err != nil || own.ClusterID == "" {
		return s, 0
	}
	s = historySight{own: own, forgot: Outdated(m.cfg.StateDir) != "", diverged: Diverged(m.cfg.StateDir)}
	told, led := m.cfg.Histories(ctx, own), false
	for _, h := range told {
		if h.ClusterID == own.ClusterID && h.MemberID != own.MemberID {
			p := peerHistory{h, m.conflicts(own, h)}
			s.peers, led, withVoters = append(s.peers, p), led || p.Led, withVoters || p.conflicts
		}
	}
	if !led || withVoters || s.diverged != "" {
		end, _ := readLogEnd(datadir.ToWALDir(m.cfg.DataDir))
		for id := range end.voters {
			s.voters = append(s.voters, idString(id))
		}
	}
	return s, m.cfg.Others - len(told)
}

// damagedSight is what an outvoted member sees. It has no history to compare, and only asks who has a leader.
func (m *Member) damagedSight(ctx context.Context) historySight {
	s := historySight{damaged: true}
	in, err := ReadIntent(m.cfg.StateDir)
	if err != nil {
		return s
	}
	for _, h := range m.cfg.Histories(ctx, History{ClusterID: in.ClusterID, MemberID: in.MemberID}) {
		if h.ClusterID == in.ClusterID {
			s.peers = append(s.peers, peerHistory{History: h})
		}
	}
	return s
}

// conflicts compares the two logs at the last acknowledged entry of the one that is behind.
func (m *Member) conflicts(own, other History) bool {
	if other.Asked.Index != 0 {
		return other.Asked != own.Acknowledged
	}
	if other.Acknowledged.Index > own.Acknowledged.Index {
		return false // its log no longer reaches back that far
	}
	here, err := ReadHistory(m.cfg.StateDir, m.cfg.DataDir, other.Acknowledged.Index)
	return err == nil && here.Asked.Index != 0 && here.Asked != other.Acknowledged
}
