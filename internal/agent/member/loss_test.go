package member

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

func TestLeadershipLeavesAHostThatLosesPackets(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 3, etcdtest.Options{})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var last event.Event
	lossy := func(own *etcdtest.Member) *PacketLoss {
		others := map[string]*clientv3.Client{}
		for _, m := range c.Members {
			if m != own {
				others[m.Name] = c.Client(m)
			}
		}
		return &PacketLoss{
			Balancer: func(context.Context, time.Time) (lb.Status, error) {
				return lb.Status{Backends: []lb.BackendStatus{{}, {Lossy: true}, {Lossy: true}}}, nil
			},
			Own: c.Client(own), Others: others, PeerLossy: func(string) bool { return false },
			Record: func(e event.Event) {
				if last = e; e.Result == "ok" {
					cancel()
				}
			},
		}
	}
	first := c.Leader()
	p := lossy(first)
	must.Do(t, p.Run(ctx))
	next := c.Leader()
	if next == first || last.Action != "move-leader" || last.Detail != "to "+next.Name || !p.Lossy() {
		t.Fatalf("%s leads after %s; event %+v, lossy %v", next.Name, first.Name, last, p.Lossy())
	}

	p = lossy(next)
	p.PeerLossy = func(string) bool { return true }
	for name := range p.askOthers(t.Context()) {
		t.Errorf("%s is a candidate, although it loses packets", name)
	}

	// The next one loses packets, too, while a member is down.
	p, last = lossy(next), event.Event{}
	first.Kill()
	if p.check(t.Context(), time.Now()); last.Action != "" {
		t.Errorf("without a healthy majority: %+v", last)
	}
}

// Member 1 leads and loses packets, 2 is well, and something is wrong with 3, so the leader stays. A mutant is
// the same rule, which is not told what is wrong.
func TestLeadershipMovesOnlyToAHealthyMajority(t *testing.T) {
	type status = etcdserverpb.StatusResponse
	type world struct {
		third  *status
		voters int
	}
	well := func(id uint64) *status {
		return &status{Header: &etcdserverpb.ResponseHeader{MemberId: id}, Leader: 1, RaftAppliedIndex: 5000 - id}
	}
	moves := func(wrong func(*world)) bool {
		w := world{well(3), 3}
		wrong(&w)
		others := map[string]*status{"m2": well(2)}
		if w.third != nil {
			others["m3"] = w.third
		}
		members := append(slices.Repeat([]*etcdserverpb.Member{{}}, w.voters), &etcdserverpb.Member{IsLearner: true})
		_, ok := successor(well(1), members, maps.All(others))
		return ok
	}
	if !moves(func(*world) {}) {
		t.Fatal("the mutants stay, too")
	}
	for mutant, wrong := range map[string]func(*world){
		"who is silent is well":         func(w *world) { w.third = nil },
		"a learner votes":               func(w *world) { w.third.IsLearner = true },
		"an alarm does not matter":      func(w *world) { w.third.Errors = []string{"CORRUPT"} },
		"who has no leader follows":     func(w *world) { w.third.Leader = 0 },
		"who is far behind is well":     func(w *world) { w.third.RaftAppliedIndex = 3000 },
		"the leader counts":             func(w *world) { w.third.Header.MemberId = 1 },
		"who answers twice is two":      func(w *world) { w.third.Header.MemberId = 2 },
		"half of the voters are enough": func(w *world) { w.voters = 4 },
	} {
		if moves(wrong) {
			t.Errorf("the rule is the mutant %q", mutant)
		}
	}
}
