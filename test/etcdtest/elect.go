package etcdtest

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Elect makes one of the servers, which have just started, stand for election without waiting for Raft's
// timeout. It returns when there is a leader, or leaves the election to Raft after a few attempts.
// Shorter timeouts would have the same effect, but would cost a cluster its leader on a busy machine.
func Elect(servers ...*etcdserver.EtcdServer) {
	pause := 5 * time.Millisecond
	if len(servers) > 1 {
		// Within 50 ms of connecting, etcd advances its election timers. A follower might then give up its leader.
		pause = 200 * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	led := func(s *etcdserver.EtcdServer) bool { return s.Leader() != 0 }
	for next := time.Now().Add(pause); ctx.Err() == nil && !slices.ContainsFunc(servers, led); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(next) {
			s := servers[rand.IntN(len(servers))] // no test may depend on who leads
			_ = s.Process(ctx, &raftpb.Message{Type: raftpb.MsgHup.Enum(), To: new(uint64(s.MemberID())), From: new(raft.LocalAppendThread)})
			pause *= 2
			next = time.Now().Add(pause)
		}
	}
}
