package etcdcluster

import (
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// copyOf returns a machine at another address, with m's name and a copy of its disk.
func copyOf(t *testing.T, m *membertest.Master) *membertest.Master {
	t.Helper()
	clone := membertest.NewMaster(t, m.Cfg.Name)
	must.Do(t, os.CopyFS(clone.Cfg.StateDir, os.DirFS(m.Cfg.StateDir)))
	return clone
}

// A master's disk was copied to another machine, which has been that master since. Then the
// original is switched on again. Two processes with one ID must not run, whichever was first.
func TestTheOriginalStaysOutOnceItsCopyIsTheMember(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	membertest.StartAll(ms)
	old := ms[2]
	in := must.Get(etcddata.ReadIntent(old.Cfg.StateDir))(t)
	membertest.StopEach(old)
	moved := copyOf(t, old)
	admin := adminOf(ms[:2])
	testwait.For(t, "the others to know the new address", membertest.Patience, func() error {
		return admin.Move(t.Context(), in.MemberID, moved.Cfg.PeerURL)
	})
	membertest.StartEach(moved)

	old.Start()
	membertest.WantErr(t, old.Wait(), etcddata.ErrOtherMember)

	// If nobody answered at its start, it stops later.
	member := must.Get(New(old.Cfg))(t)
	d := must.Get(etcddata.ReadIdentity(old.Cfg.DataDir))(t)
	membertest.WantErr(t, member.watchForTwin(t.Context(), d.ClusterID, d.MemberID, func() (bool, addresses) {
		return false, addresses{d.PeerURLs, d.Others}
	}), etcddata.ErrOtherMember)
	// Do not really start it, because Raft panics in two processes with one ID. Without other
	// addresses to check it would be allowed to run.
	if err := member.checkForTwin(t.Context(), d.ClusterID, d.MemberID, addresses{}); err != nil {
		t.Errorf("without places to look at: %v", err)
	}
}

// While the original is off, a copy of its disk cannot replace it.
func TestACopyReplacesNobody(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 3)
	membertest.StartAll(ms)
	membertest.StopEach(ms[0])
	elsewhere := copyOf(t, ms[0]).Cfg
	elsewhere.PeerURL = "https://192.0.2.9:2380" // an address of no machine; nothing connects to it
	if _, err := adminOf(ms[1:]).Replace(t.Context(), elsewhere); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "192.0.2.9") {
		t.Errorf("it says %v", err)
	}
	membertest.StartEach(ms[0])
}

// A copy of a disk does not start as a member that runs elsewhere, whatever address is in its
// configuration.
func TestACopyDoesNotStart(t *testing.T) {
	t.Parallel()
	original := membertest.Sole(t)
	membertest.StopEach(original)
	clone := copyOf(t, original)
	membertest.StartEach(original)
	clone.Start()
	err := clone.Wait()
	membertest.WantErr(t, err, etcddata.ErrOtherMember)
	if !strings.Contains(err.Error(), "copy") {
		t.Errorf("it says %v", err)
	}
	// If the original is permanently gone, the copy is the master at a new address.
	membertest.StopEach(original)
	membertest.StartEach(clone)
}
