package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/lease"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// A cleanup record releases only the lease for which it was made, even if it has no receipt, like one of an
// earlier release.
func TestWillReleasesItsOwnTermOnly(t *testing.T) {
	t.Parallel()
	cluster := etcdtest.Start(t, 1, etcdtest.Options{})
	client := dialEtcd(t, cluster)
	lock := must.Get(client.Lock("will"))(t)
	release := func(token int64, receipt string) string {
		t.Helper()
		raw := must.Get(json.Marshal(cleanup{Endpoints: cluster.Endpoints(), Key: "will", Token: token, Receipt: receipt, Claim: lease.Claim{Holder: "m1", TTL: 3 * time.Second}}))(t)
		must.Do(t, releaseCleanup(t.Context(), raw))
		rec := must.Get(lock.Read(t.Context()))(t)
		if rec.Ended {
			return rec.Reason
		}
		return ""
	}
	for _, old := range []bool{false, true} {
		seen := must.Get(lock.Read(t.Context()))(t)
		held := must.Get(lock.Take(t.Context(), seen, lease.Claim{ID: "a", Holder: "m1", TTL: 3 * time.Second}))(t)
		receipt := lock.Receipt(held.Token())
		if old {
			receipt = ""
		}
		if how := release(held.Token()-1, receipt); how != "" {
			t.Errorf("another term's will ended this one: %q", how)
		}
		if how := release(held.Token(), receipt); how != "podmaster died" {
			t.Errorf("the term ended by %q", how)
		}
	}
}

// The cleanup record itself names the unit that must end before the release, because the drop-in that
// binds it to ours can be deleted by anybody.
func TestWillNamesItsUnit(t *testing.T) {
	o := &options{key: "k", whoami: "m1", lock: &etcdlock.Lock{}}
	target := systemd.Target{Unit: "u", Group: "/system.slice/u.service", File: "/run/podmaster/u.service"}
	var w cleanup
	must.Do(t, json.Unmarshal(o.cleanup(7, &target), &w))
	if !w.Unit || w.Target == nil || *w.Target != target || w.Token != 7 {
		t.Errorf("%+v", w)
	}
	if err := (cleanup{Unit: true}).end(t.Context()); err == nil {
		t.Error("a unit that is not named counts as ended")
	}
	w = cleanup{}
	if err := json.Unmarshal(o.cleanup(7, nil), &w); err != nil || w.Unit || w.Target != nil || w.end(t.Context()) != nil {
		t.Errorf("a command: %+v, %v", w, err)
	}
}

// Outside a systemd unit there is no file with the cleanup record. In a unit, only root can read it.
func TestWillFile(t *testing.T) {
	t.Setenv("INVOCATION_ID", "")
	if file := cleanupFile(); file != "" {
		t.Errorf("without systemd: %q", file)
	}
	if group := ownGroup(); group != "" && !strings.HasSuffix(group, ".service") {
		t.Errorf("own group %q", group)
	}
	if ownUnit() == "" {
		return // the tests do not run in a unit; the rest is tested in the lab
	}
	t.Setenv("INVOCATION_ID", "1")
	t.Setenv("RUNTIME_DIRECTORY", t.TempDir()+":/elsewhere")
	dir, _, _ := strings.Cut(os.Getenv("RUNTIME_DIRECTORY"), ":")
	if file := cleanupFile(); filepath.Dir(file) != dir {
		t.Errorf("%q, not in %q", file, dir)
	}
}
