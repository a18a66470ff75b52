package etcdcluster

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/base/testwait"
	"github.com/hactl/hactl/internal/etcdcluster/etcdtest"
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
func (m *master) moveTo(address string) {
	m.cfg.ClientURL, m.cfg.PeerURL, m.cfg.MetricsURL = "http://"+address+":2379", "http://"+address+":2380", "http://"+address+":2381"
}

// Two of three masters get new addresses, one after the other, the second while it is off. All
// find each other again, and the death of each is noticed at its new address.
func TestMembersMove(t *testing.T) {
	t.Parallel()
	ms := newMasters(t, 3)
	registry := prometheus.NewRegistry()
	ms[2].cfg.Registerer = registry
	startAll(ms)
	for i, m := range ms[:2] {
		in, err := ReadIntent(m.cfg.StateDir)
		if err != nil {
			t.Fatal(err)
		}
		old := m.cfg.PeerURL
		if err := m.stopNow(); err != nil {
			t.Fatal(err)
		}
		m.moveTo(etcdtest.Address(t))
		admin := NewAdmin(AdminConfig{Endpoints: []string{ms[0].cfg.ClientURL, ms[1].cfg.ClientURL, ms[2].cfg.ClientURL}})
		if i == 0 {
			m.start() // before the others know where it is
			m.waitSaid("READY=1")
		}
		testwait.For(t, "the others to know the new address", patience, func() error { return admin.Move(t.Context(), in.MemberID, m.cfg.PeerURL) })
		if i > 0 {
			m.start()
			m.waitSaid("READY=1")
		}
		testwait.For(t, "everybody to know the new address", patience, func() error {
			list, err := m.client().MemberList(t.Context())
			if err != nil {
				return err
			}
			for _, e := range list.Members {
				if slices.Contains(e.PeerURLs, old) || e.Name == m.cfg.Name && !slices.Equal(e.PeerURLs, []string{m.cfg.PeerURL}) {
					return fmt.Errorf("%s is at %v", e.Name, e.PeerURLs)
				}
			}
			return nil
		})
	}
	// If a link still used the old address, a living leader would seem dead, and writes would
	// wait.
	admin := NewAdmin(AdminConfig{Endpoints: []string{ms[0].cfg.ClientURL, ms[1].cfg.ClientURL, ms[2].cfg.ClientURL}})
	if _, err := admin.MoveLeader(t.Context(), ms[1].cfg.Name); err != nil {
		t.Fatal(err)
	}
	before := observed(t, registry, "hactl_etcd_held_write_seconds")
	for i := range 20 {
		mustPut(t, ms[2], "k", fmt.Sprint(i))
	}
	if n := observed(t, registry, "hactl_etcd_held_write_seconds") - before; n > 0 {
		t.Errorf("%d writes were repeated, though the leader lives", n)
	}
	// The masters that moved are a quorum by themselves.
	if err := ms[2].stopNow(); err != nil {
		t.Fatal(err)
	}
	mustPut(t, ms[0], "k", "v")
}

// observed returns how many values a histogram has.
func observed(t *testing.T, registry prometheus.Gatherer, name string) uint64 {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetHistogram().GetSampleCount()
		}
	}
	t.Fatalf("there is no %s", name)
	return 0
}

// A copy of a disk does not start as a member that runs elsewhere, whatever address is in its
// configuration.
func TestACopyDoesNotStart(t *testing.T) {
	t.Parallel()
	original := newMaster(t, "m1")
	startAll([]*master{original})
	if err := original.stopNow(); err != nil {
		t.Fatal(err)
	}
	clone := newMaster(t, "m1")
	if err := os.CopyFS(clone.cfg.StateDir, os.DirFS(original.cfg.StateDir)); err != nil {
		t.Fatal(err)
	}
	original.start()
	original.waitSaid("READY=1")
	clone.start()
	err := clone.wait()
	wantErr(t, err, ErrOtherMember)
	if !strings.Contains(err.Error(), "copy") {
		t.Errorf("it says %v", err)
	}
	// If the original is gone for good, the copy is the master at a new address.
	if err := original.stopNow(); err != nil {
		t.Fatal(err)
	}
	clone.start()
	clone.waitSaid("READY=1")
}

// Masters that get new addresses at the same time find each other through one that has kept its
// own.
func TestMostMembersMoveAtOnce(t *testing.T) {
	t.Parallel()
	ms := newMasters(t, 3)
	startAll(ms)
	for _, m := range ms[:2] {
		if err := m.stopNow(); err != nil {
			t.Fatal(err)
		}
		m.moveTo(etcdtest.Address(t))
	}
	for _, m := range ms[:2] {
		m.start()
	}
	admin := NewAdmin(AdminConfig{Endpoints: []string{ms[0].cfg.ClientURL, ms[1].cfg.ClientURL, ms[2].cfg.ClientURL}})
	// Move them while they start, as bootstrap does: if one of the two is the leader, the other
	// gets nothing from it until the cluster knows the new addresses.
	for _, m := range ms[:2] {
		in, err := ReadIntent(m.cfg.StateDir)
		if err != nil {
			t.Fatal(err)
		}
		testwait.For(t, "the others to know the new address", patience, func() error { return admin.Move(t.Context(), in.MemberID, m.cfg.PeerURL) })
	}
	for _, m := range ms[:2] {
		m.waitSaid("READY=1")
	}
}
