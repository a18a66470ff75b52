package member

import (
	"context"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hactl/hactl/internal/etcdcluster/etcdtest"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/status/event"
)

// One follower is down as well, so the other one must take over.
func TestLeadershipLeavesAHostThatLosesPackets(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 3, etcdtest.Options{})
	leader, down := c.Leader(), c.Follower()
	next := c.Members[slices.IndexFunc(c.Members, func(m *etcdtest.Member) bool { return m != leader && m != down })]
	others := map[string]*clientv3.Client{down.Name: c.Client(down), next.Name: c.Client(next)}
	down.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var last event.Event
	p := &PacketLoss{
		Balancer: func(context.Context, time.Time) (lb.Status, error) {
			return lb.Status{Backends: []lb.BackendStatus{{}, {Lossy: true}, {Lossy: true}}}, nil
		},
		Own: c.Client(leader), Others: func() map[string]*clientv3.Client { return others },
		Record: func(e event.Event) {
			if last = e; e.Result == "ok" {
				cancel()
			}
		},
	}
	if err := p.Run(ctx); err != nil {
		t.Fatal(err)
	}
	if last.Action != "move-leader" || last.Detail != "to "+next.Name || !p.Lossy() {
		t.Fatalf("event %+v, lossy %v", last, p.Lossy())
	}
	if now := c.Leader(); now != next {
		t.Errorf("%s leads, want %s", now.Name, next.Name)
	}
}

func TestWhoCanSucceed(t *testing.T) {
	type status = etcdserverpb.StatusResponse
	leader := &status{Header: &etcdserverpb.ResponseHeader{MemberId: 1}, Leader: 1, RaftAppliedIndex: 5000}
	for name, change := range map[string]func(*status){
		"":                  func(*status) {},
		"a learner":         func(s *status) { s.IsLearner = true },
		"with an alarm":     func(s *status) { s.Errors = []string{"CORRUPT"} },
		"without a leader":  func(s *status) { s.Leader = 0 },
		"far behind":        func(s *status) { s.RaftAppliedIndex = 3000 },
		"the leader itself": func(s *status) { s.Header.MemberId = 1 },
	} {
		s := &status{Header: &etcdserverpb.ResponseHeader{MemberId: 2}, Leader: 1, RaftAppliedIndex: 4990}
		if change(s); canSucceed(s, leader) != (name == "") {
			t.Errorf("%q: wrong", name)
		}
	}
}
