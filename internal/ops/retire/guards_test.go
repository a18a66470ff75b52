package retire

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/membership"
	"github.com/hactl/hactl/test/must"
)

const m1, m2, m3 = "m1", "m2", "m3"

func testCluster() *config.Cluster {
	c := config.Default()
	c.Name = "guards"
	c.Masters = []config.Master{{Name: m1, Address: "127.0.0.1"}, {Name: m2, Address: "127.93.0.2"}}
	return c
}

// newLayout returns a machine with hactl's directories and this configuration.
func newLayout(t *testing.T, c *config.Cluster) layout.Layout {
	t.Helper()
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, l.MkdirAll())
	must.WriteFile(t, l.ConfigFile(), string(must.Get(config.Marshal(c))(t)))
	return l
}

func voter(name, id string) etcdadmin.MemberStatus {
	return etcdadmin.MemberStatus{
		Name: name, IDText: id, ClusterID: "c1", Role: etcdadmin.Voter, Reachable: true, LeaderID: "a",
		PeerURLs: []string{"https://" + name + ":2380"},
	}
}

func TestLeaveKeepsAQuorum(t *testing.T) {
	down := voter(m3, "c")
	down.Reachable = false
	step := func(id string) etcdadmin.Step { return etcdadmin.Step{Kind: etcdadmin.Remove, ID: id} }
	for _, c := range []struct {
		what string
		ms   []etcdadmin.MemberStatus
		ok   bool
	}{
		{"three well", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), voter(m3, "c")}, true},
		{"two well", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b")}, true},
		{"two of three well", []etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), down}, false},
		{"the last", []etcdadmin.MemberStatus{voter(m1, "a")}, false},
	} {
		err := leaveGuard(c.ms, step("a"))
		var refused *etcdadmin.RefusedError
		if (err == nil) != c.ok || err != nil && (!errors.As(err, &refused) || refused.Safe == "") {
			t.Errorf("%s: %v, want ok = %v", c.what, err, c.ok)
		}
	}
	if got := tolerance([]etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), voter(m3, "c")}); got != "2 of 3 voters will be left, of which 0 can fail" {
		t.Error(got)
	}
	gone := voter("m4", "d") // removed, but still answers
	gone.Unlisted = true
	if got := tolerance([]etcdadmin.MemberStatus{voter(m1, "a"), voter(m2, "b"), voter(m3, "c"), gone}); got != "2 of 3 voters will be left, of which 0 can fail" {
		t.Errorf("beside one that was removed: %s", got)
	}
}

// Data are not deleted if nobody can say that they are no longer needed.
func TestResetKeepsDataThatMayBeNeeded(t *testing.T) {
	l := newLayout(t, testCluster())
	reset := func(force bool) error {
		r := &resetting{converge.New(converge.Config{Layout: l})}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		return r.mayReset(ctx, force)
	}
	if err := reset(false); err != nil {
		t.Errorf("a machine with nothing: %v", err)
	}
	must.Do(t, etcddata.WriteIntent(l.State(), l.EtcdData(), etcddata.NewIntent("guards", m1, []etcddata.Peer{{Name: m1, URL: "https://127.0.0.1:2380"}})))
	if err := reset(false); err != nil {
		t.Errorf("a member that never ran: %v", err)
	}
	must.Do(t, os.MkdirAll(filepath.Join(l.EtcdData(), "member", "wal"), 0o700))
	if err := reset(false); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("a member, and no other member answers: %v", err)
	}
	if err := reset(true); err != nil {
		t.Errorf("with force: %v", err)
	}
}

// copied is the machine of leaver with a copy of the first member's disk: the members run on
// other machines.
func copied(t *testing.T) (*recorder, converge.Config) {
	t.Helper()
	_, sd, cfg := leaver(t)
	cfg.IsLocal = func(netip.Addr) bool { return false }
	return sd, cfg
}

// On a copy of a master's disk, no command changes that master.
func TestACopyDoesNotLeaveForTheOriginal(t *testing.T) {
	sd, cfg := copied(t)
	_, err := LeaveMaster(t.Context(), cfg)
	if exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "copy of the disk of master m1") {
		t.Errorf("leave: %v", err)
	}
	if len(sd.calls) > 0 {
		t.Errorf("and did %v", sd.calls)
	}
	l := identified(t, cfg)
	if _, ms, listed, err := l.removal(t.Context()); err != nil || !listed || len(ms) != 3 {
		t.Errorf("the members: %v, %v", ms, err)
	}
	// Bootstrap also refuses, whatever the configuration says; reset is allowed.
	r := membership.New(cfg, membership.Request{}, converge.Wanted{})
	r.Cluster, r.Self = l.Cluster, l.Self
	own := must.Get(local.ReadState(cfg.Layout, r.Cluster))(t)
	if _, err := r.Resume(t.Context(), own); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "copy") {
		t.Errorf("bootstrap: %v", err)
	}
	must.Do(t, os.MkdirAll(filepath.Join(cfg.Layout.EtcdData(), "member", "wal"), 0o700))
	x := &resetting{converge.New(cfg)}
	if err := x.mayReset(t.Context(), false); err != nil {
		t.Errorf("reset of a copy: %v", err)
	}
	x.IsLocal = nil
	if err := x.mayReset(t.Context(), false); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("reset of the original: %v", err)
	}
}
