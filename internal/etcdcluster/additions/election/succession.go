package election

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/hactl/hactl/internal/base/majority"
	"github.com/hactl/hactl/internal/base/sleep"
)

// Raft notices the loss of a leader only after an election timeout, one to two seconds later. A
// voter that notices it earlier forgets the leader, and asks the others for pre-votes. They
// grant these if they have forgotten it, too. Here it is only decided who asks, when and how
// often (ADR 17).

const (
	// firstCampaignDelay is how long the first voter waits, so that the others can notice the loss,
	// too.
	firstCampaignDelay = 10 * time.Millisecond
	// campaignInterval is the least time between the first two voters' elections.
	campaignInterval = 20 * time.Millisecond
	// maxCampaigns is how often each voter stands for election after a loss. After that, Raft's
	// own timeout decides.
	maxCampaigns = 3
)

// succession is what a member knows when a leader is lost.
type succession struct {
	self   uint64
	voters []uint64 // all voters, including lost ones
	down   []uint64 // those whose process has died or is unreachable
	led    bool     // there is a leader that is not down
	// between is the time between the first two voters' elections.
	between time.Duration
}

// turn returns how long after the loss this member stands for election for the nth time,
// counted from zero, or false if it does not. The living voters take turns in the order of
// their IDs, because the first one's log may be too short to win. The pauses grow, so that even
// with slow disks an election can end before the next one disturbs it.
func (s succession) turn(n int) (time.Duration, bool) {
	living := slices.DeleteFunc(slices.Sorted(slices.Values(s.voters)), func(id uint64) bool { return slices.Contains(s.down, id) })
	rank := slices.Index(living, s.self)
	switch {
	case s.led, rank < 0, n >= maxCampaigns:
		return 0, false
	case len(living) < majority.Of(len(s.voters)):
		return 0, false // nobody can win
	}
	before := n*len(living) + rank
	return firstCampaignDelay + s.between*time.Duration(before*(before+1)/2), true
}

// Depose treats a living leader as lost: this member ignores it until there is another one, or for an election
// timeout. Unless a majority does so at the same time, no pre-vote succeeds, and the leader stays.
func (w *Watch) Depose(ctx context.Context, leader uint64) {
	ctx, cancel := context.WithTimeout(ctx, w.cfg.Election)
	defer cancel()
	w.server.CutPeer(types.ID(leader))
	defer w.server.MendPeer(types.ID(leader))
	w.succeed(ctx, leader)
	for !w.succession(leader).led && sleep.For(ctx, firstCampaignDelay) {
	}
}

// succeed stands for election while the leader is down or deposed (0: nobody is), until there is a new one.
func (w *Watch) succeed(ctx context.Context, deposed uint64) {
	began, self := time.Now(), uint64(w.server.MemberID())
	step := func(m *raftpb.Message) {
		if err := w.server.Process(ctx, m); err != nil && ctx.Err() == nil {
			w.cfg.Logger.Warn("cannot stand for election", "member", w.cfg.Name, "err", err)
		}
	}
	for n := 0; ; n++ {
		after, stands := w.succession(deposed).turn(n)
		if !stands {
			return
		}
		if n == 0 || deposed != 0 { // messages that were under way may have brought the leader back
			step(ForgetLeader(self))
		}
		if !sleep.For(ctx, time.Until(began.Add(after))) {
			return
		}
		_, stands = w.succession(deposed).turn(n)
		if !stands {
			return
		}
		w.cfg.Logger.Info("stands for election", "member", w.cfg.Name)
		step(Campaign(self))
	}
}

// ForgetLeader is the message after which a member grants pre-votes, until its leader sends something.
func ForgetLeader(member uint64) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgForgetLeader.Enum(), To: &member}
}

// Campaign is the message that a member gets after Raft's own timeout. Raft accepts it only from one
// of its own threads.
func Campaign(member uint64) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgHup.Enum(), To: &member, From: new(raft.LocalAppendThread)}
}

func (w *Watch) succession(deposed uint64) succession {
	down, slowest := w.others.state(deposed)
	now := succession{self: uint64(w.server.MemberID()), down: down, between: max(campaignInterval, 2*slowest)}
	lead := w.server.Lead()
	now.led = lead != 0 && !slices.Contains(now.down, lead)
	for _, member := range w.server.Cluster().Members() {
		if !member.IsLearner {
			now.voters = append(now.voters, uint64(member.ID))
		}
	}
	return now
}
