package member

import (
	"net"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

func TestLearnersArePromotedOrRemoved(t *testing.T) {
	lead := etcdadmin.MemberStatus{Name: "m1", IDText: "a", Role: etcdadmin.Leader, Reachable: true, LeaderID: "a", Index: 5000, Applied: 5000, PeerURLs: []string{"https://10.0.0.1:2380"}}
	unstarted := etcdadmin.MemberStatus{IDText: "b", Role: etcdadmin.Learner, PeerURLs: []string{"https://10.0.0.2:2380"}}
	behind := etcdadmin.MemberStatus{Name: "m2", IDText: "b", Role: etcdadmin.Learner, Reachable: true, LeaderID: "a", Index: 5000, Applied: 10}
	caughtUp := behind
	caughtUp.Applied = 4900
	down := caughtUp
	down.Reachable = false
	start := time.Unix(1000, 0)

	var n learnerRules
	expect := func(after time.Duration, learner etcdadmin.MemberStatus, responding bool, want etcdadmin.StepKind) {
		t.Helper()
		s, do := n.next([]etcdadmin.MemberStatus{lead, learner}, map[string]bool{"b": responding}, start.Add(after))
		if do != (want != "") || s.Kind != want || (do && s.ID != "b") {
			t.Errorf("after %v: %v %v, want %q about b", after, do, s, want)
		}
	}
	const silent, responding = false, true
	expect(0, unstarted, silent, "")
	expect(learnerDeadline-time.Second, unstarted, silent, "")
	expect(learnerDeadline, unstarted, silent, etcdadmin.Remove)

	// A learner that answers gets all the time that it needs, even if only its peers can reach it
	// because it fetches a snapshot.
	expect(learnerDeadline, behind, responding, "")
	expect(3*learnerDeadline, unstarted, responding, "")
	expect(5*learnerDeadline, down, responding, "")
	expect(5*learnerDeadline, caughtUp, responding, etcdadmin.Promote)

	// A learner that ran but is gone is removed after the deadline, counted from its last answer.
	expect(6*learnerDeadline, down, silent, "")
	expect(7*learnerDeadline-time.Second, down, responding, "")
	expect(7*learnerDeadline, down, silent, "")
	expect(8*learnerDeadline-time.Second, down, silent, "")
	expect(8*learnerDeadline, down, silent, etcdadmin.Remove)

	// The same holds for one that a new leader sees for the first time.
	n.forget()
	expect(8*learnerDeadline, unstarted, silent, "")
	expect(9*learnerDeadline-time.Second, unstarted, silent, "")
}

// A process that answers its peers is found; a stopped one is not, although the kernel still
// accepts connections for it.
func TestAnswersPeers(t *testing.T) {
	etcd := etcdtest.Start(t, 1, etcdtest.Options{TLS: true})
	peer := etcd.Members[0].PeerURL()
	if !answersPeers(t.Context(), peer, etcd.TLS()) {
		t.Error("a member that runs is not heard")
	}
	mute := must.Get(net.Listen("tcp", net.JoinHostPort(etcd.Members[0].Address, "0")))(t)
	defer mute.Close()
	if answersPeers(t.Context(), "https://"+mute.Addr().String(), etcd.TLS()) {
		t.Error("somebody who says nothing is heard")
	}
	etcd.Members[0].Stop()
	if answersPeers(t.Context(), peer, etcd.TLS()) {
		t.Error("a member that was stopped is heard")
	}
}
