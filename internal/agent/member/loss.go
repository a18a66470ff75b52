package member

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/agent/etcdconn"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster/upkeep"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/status/event"
)

// lossEvery is the shortest pause between two requests to the balancer.
const lossEvery = 250 * time.Millisecond

// PacketLoss moves etcd's leadership away from this master while it loses packets, which its balancer
// sees in its health checks. It does not take the restart lock, which would need writes; instead, the
// others must be a healthy majority.
type PacketLoss struct {
	// Balancer returns the status of this master's balancer, once it has changed since known.
	Balancer func(ctx context.Context, known time.Time) (lb.Status, error)
	Own      *clientv3.Client
	// Others are the other masters' members, by name. Their connections are open: a handshake would take
	// seconds now.
	Others    map[string]*clientv3.Client
	PeerLossy func(name string) bool // reports whether that master says that it loses packets, too
	Record    func(event.Event)

	lossy atomic.Bool
	rule  upkeep.Loss
}

// Lossy reports whether this master loses packets.
func (p *PacketLoss) Lossy() bool { return p.lossy.Load() }

// Run watches until ctx ends.
func (p *PacketLoss) Run(ctx context.Context) error {
	var known time.Time
	for range sleep.Rounds(ctx, lossEvery) {
		s, err := p.Balancer(ctx, known)
		p.lossy.Store(err == nil && s.LosesPackets())
		known = s.Changed
		if p.Lossy() {
			known = time.Time{} // the member may become the leader while the balancer's status stays the same
			p.check(ctx, time.Now())
		}
	}
	return nil
}

// check hands over if that is due and the others can take over.
func (p *PacketLoss) check(ctx context.Context, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, etcdconn.Timeout)
	defer cancel()
	own, err := etcdconn.Status(ctx, p.Own)
	if err != nil || !p.rule.Due(own.Leader == own.Header.GetMemberId(), now) {
		return
	}
	list, err := p.Own.MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return
	}
	to, ok := successor(own, list.Members, p.askOthers(ctx))
	if !ok {
		return
	}
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), etcdconn.Timeout)
	defer cancel()
	began := time.Now()
	if _, err = p.Own.MoveLeader(ctx, to.id); err != nil {
		err = fmt.Errorf("move the leader to %s: %w", to.name, err)
	}
	took := time.Since(began)
	p.rule.Tried(now.Add(took))
	p.Record(event.Event{
		Source: sourceUpkeep, Unit: "hactl-etcd", Action: string(upkeep.MoveLeader), Reason: "the leader's host loses packets",
		Detail: "to " + to.name, Result: event.ResultOf(err), Took: took.Seconds(),
	})
}

type candidate struct {
	name string
	id   uint64
}

// askOthers yields the status of each of the others as it arrives. One that loses packets is no candidate.
func (p *PacketLoss) askOthers(ctx context.Context) iter.Seq2[string, *etcdserverpb.StatusResponse] {
	type answer struct {
		name   string
		status *etcdserverpb.StatusResponse // nil: none
	}
	others := maps.Clone(p.Others)
	maps.DeleteFunc(others, func(name string, _ *clientv3.Client) bool { return p.PeerLossy(name) })
	answers := make(chan answer, len(others))
	for name, member := range others {
		go func() {
			s, _ := etcdconn.Status(ctx, member)
			answers <- answer{name, s}
		}()
	}
	return func(yield func(string, *etcdserverpb.StatusResponse) bool) {
		for range others {
			if a := <-answers; a.status != nil && !yield(a.name, a.status) {
				return
			}
		}
	}
}

// successor returns the first of the others that can lead, once a majority of the voters can. With fewer, every
// write would still wait for the old leader's packets, and so would an election if the move failed.
func successor(leader *etcdserverpb.StatusResponse, members []*etcdserverpb.Member, others iter.Seq2[string, *etcdserverpb.StatusResponse]) (first candidate, ok bool) {
	voters := 0
	for _, m := range members {
		if !m.IsLearner {
			voters++
		}
	}
	healthy := map[uint64]bool{} // one member may answer for another
	for name, s := range others {
		if !canSucceed(s, leader) {
			continue
		}
		id := s.Header.GetMemberId()
		if len(healthy) == 0 {
			first = candidate{name, id}
		}
		healthy[id] = true
		if len(healthy) > voters/2 {
			return first, true
		}
	}
	return candidate{}, false
}

// maxSuccessorLag is how many entries a successor may lack. Writes stop while it catches up.
const maxSuccessorLag = 1000

// canSucceed reports whether s is the status of a healthy voter that follows the leader closely.
func canSucceed(s, leader *etcdserverpb.StatusResponse) bool {
	return !s.IsLearner && len(s.Errors) == 0 && s.Leader == leader.Leader && s.Header.GetMemberId() != leader.Leader &&
		s.RaftAppliedIndex+maxSuccessorLag >= leader.RaftAppliedIndex
}
