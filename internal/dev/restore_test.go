package dev

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/test/must"
)

// A restore that was killed after it wrote the intent, but before the data was in their place,
// does not count as done.
func TestAnInterruptedRestore(t *testing.T) {
	f := &Directory{Dir: t.TempDir(), Info: Info{Masters: 1, Restored: &Restored{Backup: "b1"}}}
	l := f.Layout("m1")
	in := etcddata.NewIntent("dev", "m1", []etcddata.Peer{{Name: "m1", URL: "https://127.0.0.1:2380"}})
	must.Do(t, errors.Join(l.MkdirAll(), etcddata.WriteIntent(l.State(), l.EtcdData(), in)))
	if again, err := f.mustRestore(Config{}); again || err != nil {
		t.Errorf("with its intent: %v", err)
	}
	in.State, in.MemberID, in.ClusterID = etcddata.Used, "1", "2"
	err := errors.Join(os.Remove(etcddata.IntentFile(l.State())), etcddata.WriteIntent(l.State(), l.EtcdData(), in),
		os.MkdirAll(filepath.Join(l.EtcdData()+".restoring", "member"), 0o700))
	must.Do(t, err)
	if _, err := f.mustRestore(Config{}); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("cut off while the data were moved: %v, want a refusal", err)
	}
}

// A restore that fails before it begins leaves no directory in the way of the next one, but never
// deletes one that it found, or in which a master has been a member.
func TestAFailedRestoreLeavesNothing(t *testing.T) {
	secrets := must.Get(master.EnsureSecrets(layout.Layout{Root: t.TempDir()}, config.Default()))(t)
	cut := errors.New("cut off")
	cfg := Config{Masters: 1, Network: "127.0.92.0", FrontDoor: "127.0.92.100:6443", Programs: fakePrograms(t)}
	up := func(dir, backup string, before func(etcdconf.Config) error) error {
		cfg.Dir = dir
		cfg.Restore = &Restore{backup: backup, cluster: config.Default(), secrets: secrets,
			run: func(_ context.Context, machine converge.Config, _ []string, _ time.Duration) error {
				c, err := config.Load(machine.Layout)
				if err != nil {
					return err
				}
				if c.Name != "dev" {
					t.Errorf("without a name in the backup, the cluster's is %q", c.Name)
				}
				member, err := etcdconf.FromConfig(c, machine.Layout, machine.Name)
				return errors.Join(err, before(member), cut)
			}}
		_, _, err := Up(t.Context(), cfg)
		return err
	}
	nothing := func(etcdconf.Config) error { return nil }

	dir := filepath.Join(t.TempDir(), "new")
	for _, backup := range []string{"b1", "b2"} {
		if err := up(dir, backup, nothing); !errors.Is(err, cut) || ondisk.Exists(dir) {
			t.Errorf("%s: %v; the folder exists: %v", backup, err, ondisk.Exists(dir))
		}
	}

	found := t.TempDir()
	if err := up(found, "b1", nothing); !errors.Is(err, cut) || !ondisk.Exists(found) {
		t.Errorf("into an empty folder: %v; the folder exists: %v", err, ondisk.Exists(found))
	}
	if err := up(found, "b2", nothing); !strings.Contains(exitcode.HintOf(err), "down --purge") {
		t.Errorf("another backup after that: %v, want a hint to purge", err)
	}

	if err := up(dir, "b1", func(member etcdconf.Config) error {
		return etcddata.WriteIntent(member.StateDir, member.DataDir, etcddata.NewIntent("dev", "m1", []etcddata.Peer{{Name: "m1", URL: member.PeerURL}}))
	}); !errors.Is(err, cut) || !ondisk.Exists(dir) {
		t.Errorf("with a master that is a member: %v; the folder exists: %v", err, ondisk.Exists(dir))
	}
	if err := up(dir, "b2", nothing); !strings.Contains(exitcode.HintOf(err), "hactl restore --root") {
		t.Errorf("another backup after that: %v, want a hint to restore that cluster", err)
	}
}
