package etcdadmin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestGuardMove(t *testing.T) {
	at := func(name, id, address string) MemberStatus {
		return MemberStatus{
			Name: name, IDText: id, Role: Voter, Reachable: true, LeaderID: "a",
			Endpoint: "https://" + address + ":2379", PeerURLs: []string{"https://" + address + ":2380"},
		}
	}
	ill := func(m MemberStatus) MemberStatus { m.Reachable = false; return m }
	m1, m2, m3 := at("m1", "a", "10.0.0.1"), at("m2", "b", "10.0.0.2"), at("m3", "c", "10.0.0.3")
	answersThere := m1 // started at its new address, which the others do not know yet
	answersThere.Endpoint = "https://10.0.0.9:2379"
	for _, c := range []struct {
		what string
		ms   []MemberStatus
		to   string
		why  string // empty: the move is allowed
	}{
		{"it is down", []MemberStatus{ill(m1), m2, m3}, "10.0.0.9", ""},
		{"it runs at its new address", []MemberStatus{answersThere, m2, m3}, "10.0.0.9", ""},
		{"it is alone", []MemberStatus{answersThere}, "10.0.0.9", ""},
		{"it runs at its old address: a copy", []MemberStatus{m1, m2, m3}, "10.0.0.9", "copy"},
		{"another member is there", []MemberStatus{ill(m1), m2, m3}, "10.0.0.2", "m2"},
		{"no quorum", []MemberStatus{ill(m1), ill(m2), m3}, "10.0.0.9", "1 of 3"},
		{"nobody knows it", []MemberStatus{m2, m3}, "10.0.0.9", "no such member"},
	} {
		err := GuardMove(c.ms, "a", "https://"+c.to+":2380")
		var refused *RefusedError
		if c.why == "" && err != nil || c.why != "" && (!errors.As(err, &refused) || !strings.Contains(refused.Why, c.why) || refused.Safe == "") {
			t.Errorf("%s: %v, want %q", c.what, err, c.why)
		}
	}
}

// moveTo gives a stopped member's master a new address.
func moveTo(m *membertest.Master, address string) {
	m.Cfg.ClientURL, m.Cfg.PeerURL, m.Cfg.MetricsURL = "http://"+address+":2379", "http://"+address+":2380", "http://"+address+":2381"
}

// tellAddress tells the cluster of ms where m is now.
func tellAddress(t *testing.T, ms []*membertest.Master, m *membertest.Master) {
	t.Helper()
	id := membertest.MemberID(t, m)
	testwait.For(t, "the others to know the new address", membertest.Patience, func() error { return adminOf(ms).Move(t.Context(), id, m.Cfg.PeerURL) })
}

// Two of three masters get new addresses, one after the other, the second while it is off. All
// find each other again, and the death of each is noticed at its new address.
func TestMembersMove(t *testing.T) {
	t.Parallel()
	ms := calmMasters(t, 3)
	registry := prometheus.NewRegistry()
	ms[2].Cfg.Registerer = registry
	membertest.StartAll(ms)
	for i, m := range ms[:2] {
		old := m.Cfg.PeerURL
		membertest.StopEach(m)
		moveTo(m, etcdtest.Address(t))
		if i == 0 {
			membertest.StartEach(m) // before the others know where it is
		}
		tellAddress(t, ms, m)
		if i > 0 {
			membertest.StartEach(m)
		}
		testwait.For(t, "everybody to know the new address", membertest.Patience, func() error {
			list, err := m.Client().MemberList(t.Context())
			if err != nil {
				return err
			}
			for _, e := range list.Members {
				if slices.Contains(e.PeerURLs, old) || e.Name == m.Cfg.Name && !slices.Equal(e.PeerURLs, []string{m.Cfg.PeerURL}) {
					return fmt.Errorf("%s is at %v", e.Name, e.PeerURLs)
				}
			}
			return nil
		})
	}
	// If a link still used the old address, a living leader would seem dead, and writes would
	// wait.
	must.Get(adminOf(ms).MoveLeader(t.Context(), ms[1].Cfg.Name))(t)
	before := membertest.Observed(t, registry, "hactl_etcd_held_write_seconds")
	kv := pb.NewKVClient(ms[2].Client().ActiveConnection())
	for i := range 5 { // a plain put is never repeated
		must.Get(kv.Txn(membertest.Within(t), membertest.PutIf(fmt.Sprint("new", i), 0)))(t)
	}
	if n := membertest.Observed(t, registry, "hactl_etcd_held_write_seconds") - before; n > 0 {
		t.Errorf("%d writes were repeated, though the leader lives", n)
	}
	// The masters that moved are a quorum by themselves.
	membertest.StopEach(ms[2])
	membertest.MustPut(t, ms[0], "k", "v")
}

// Masters that get new addresses at the same time find each other through one that has kept its
// own.
func TestMostMembersMoveAtOnce(t *testing.T) {
	t.Parallel()
	ms := calmMasters(t, 3)
	membertest.StartAll(ms)
	for _, m := range ms[:2] {
		membertest.StopEach(m)
		moveTo(m, etcdtest.Address(t))
	}
	for _, m := range ms[:2] {
		m.Start()
	}
	// Move them while they start, as bootstrap does: if one of the two is the leader, the other
	// gets nothing from it until the cluster knows the new addresses.
	for _, m := range ms[:2] {
		tellAddress(t, ms, m)
	}
	for _, m := range ms[:2] {
		m.WaitSaid("READY=1")
	}
}
