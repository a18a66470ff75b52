package etcdcluster

import (
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/testwait"
)

// A master's disk was copied to another machine, which has been that master since. Then the
// original is switched on again. Two processes with one ID must not run, whichever was first.
func TestTheOriginalStaysOutOnceItsCopyIsTheMember(t *testing.T) {
	t.Parallel()
	ms := newMasters(t, 3)
	startAll(ms)
	old := ms[2]
	in, err := ReadIntent(old.cfg.StateDir)
	if err != nil {
		t.Fatal(err)
	}
	if err := old.stopNow(); err != nil {
		t.Fatal(err)
	}
	moved := newMaster(t, old.cfg.Name)
	if err := os.CopyFS(moved.cfg.StateDir, os.DirFS(old.cfg.StateDir)); err != nil {
		t.Fatal(err)
	}
	admin := NewAdmin(AdminConfig{Endpoints: []string{ms[0].cfg.ClientURL, ms[1].cfg.ClientURL}})
	testwait.For(t, "the others to know the new address", patience, func() error {
		return admin.Move(t.Context(), in.MemberID, moved.cfg.PeerURL)
	})
	moved.start()
	moved.waitSaid("READY=1")

	old.start()
	wantErr(t, old.wait(), ErrOtherMember)

	// If nobody answered at its start, it stops later.
	member, err := New(old.cfg)
	if err != nil {
		t.Fatal(err)
	}
	d, err := readData(old.cfg.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	wantErr(t, member.watchForTwin(t.Context(), d.clusterID, d.memberID, func() (bool, addresses) {
		return false, addresses{d.peerURLs, d.others}
	}), ErrOtherMember)
	// Do not really start it, because Raft panics in two processes with one ID. Without other
	// addresses to check it would be allowed to run.
	if err := member.checkForTwin(t.Context(), d.clusterID, d.memberID, addresses{}); err != nil {
		t.Errorf("without places to look at: %v", err)
	}
}

// While the original is off, a copy of its disk cannot replace it.
func TestACopyReplacesNobody(t *testing.T) {
	t.Parallel()
	ms := newMasters(t, 3)
	startAll(ms)
	if err := ms[0].stopNow(); err != nil {
		t.Fatal(err)
	}
	elsewhere := newMaster(t, "m1").cfg
	elsewhere.PeerURL = "https://192.0.2.9:2380" // an address of no machine; nothing connects to it
	if err := os.CopyFS(elsewhere.StateDir, os.DirFS(ms[0].cfg.StateDir)); err != nil {
		t.Fatal(err)
	}
	admin := NewAdmin(AdminConfig{Endpoints: []string{ms[1].cfg.ClientURL, ms[2].cfg.ClientURL}})
	if _, err := admin.Replace(t.Context(), elsewhere); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "192.0.2.9") {
		t.Errorf("it says %v", err)
	}
	ms[0].start()
	ms[0].waitSaid("READY=1")
}
