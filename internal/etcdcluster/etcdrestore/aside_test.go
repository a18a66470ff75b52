package etcdrestore

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

// asideEnv is set when the test runs again in its own mount namespace.
const asideEnv = "HACTL_TEST_ASIDE"

// If a disk is mounted for etcd's data, the directory itself cannot be moved, and if it has no
// member's data, there is nothing to move.
func TestDataOnADiskOfTheirOwn(t *testing.T) {
	dir := os.Getenv(asideEnv)
	if dir == "" {
		cmd := exec.Command("unshare", "--user", "--map-root-user", "--mount", os.Args[0], "-test.run", "^TestDataOnADiskOfTheirOwn$", "-test.v")
		cmd.Env = append(os.Environ(), asideEnv+"="+t.TempDir())
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), "--- PASS") {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	data := filepath.Join(dir, "etcd")
	must.Do(t, os.Mkdir(data, 0o700))
	must.Do(t, syscall.Mount("tmpfs", data, "tmpfs", 0, "size=360M"))
	if etcddata.HasData(data) {
		t.Error("an empty disk counts as data")
	}
	must.Do(t, os.MkdirAll(filepath.Join(data, etcddata.MemberDir, "wal"), 0o700))
	if !etcddata.HasData(data) {
		t.Error("data count as none")
	}
	must.Do(t, etcddata.MoveAside(data, data+".replaced-1"))
	if etcddata.HasData(data) {
		t.Error("still there")
	}
	if _, err := os.Stat(filepath.Join(data, "etcd.replaced-1", etcddata.MemberDir, "wal")); err != nil {
		t.Errorf("not kept: %v", err)
	}

	// etcd keeps five log files of 64 MB and creates the next one in advance. A test restore
	// needs the same space, and does not disturb a restore that is under way.
	under := filepath.Join(data, "etcd.restoring", etcddata.MemberDir)
	must.Do(t, os.MkdirAll(under, 0o700))
	cfg := etcdconf.Config{Name: "m1", Cluster: "prod", StateDir: dir, DataDir: data, PeerURL: "https://127.0.0.1:2380"}
	if _, err := Prepare(cfg, Source{Database: strings.NewReader(""), Trial: true}); err == nil || !strings.Contains(err.Error(), "MiB free") {
		t.Errorf("on a small disk: %v", err)
	}
	if err := etcddata.CheckSpaceForMember(1, data); err == nil || !strings.Contains(err.Error(), "needed in "+data) {
		t.Errorf("a member made anew on a small disk: %v", err)
	}
	if _, err := os.Stat(under); err != nil {
		t.Errorf("a trial took another restore's data away: %v", err)
	}
}

// After two restores there are two directories with old data, and only one has those of before both. It
// must be clear which, and data that is put back keep their generation.
func TestWhichOldDataAreWhich(t *testing.T) {
	t.Parallel()
	ms := membertest.NewMasters(t, 1)
	m := ms[0]
	membertest.StartAll(ms)
	file := filepath.Join(t.TempDir(), "snapshot")
	must.Get(adminOf(ms).Save(membertest.Within(t), file, nil))(t)
	membertest.StopEach(m)
	own := func() etcddata.Generation {
		t.Helper()
		return must.Get(etcddata.ReadGeneration(m.Cfg.StateDir))(t)
	}
	restore := func(from string) (Restored, etcddata.Generation) {
		t.Helper()
		r := must.Get(Restore(m.Cfg, Source{Database: open(t, file), Cause: etcddata.Restoring, From: from, Unlabelled: from == "two"}))(t)
		return r, own()
	}
	founded := own()
	first, one := restore("one")
	second, two := restore("two")
	if one.Label() != first.ClusterID || two.Label() != "" {
		t.Errorf("labels %q and %q; want only the first", one.Label(), two.Label())
	}
	expect := func(want ...string) {
		t.Helper()
		all := ListAside(m.Cfg.DataDir)
		if len(all) != len(want) {
			t.Fatalf("%v, want %q", all, want)
		}
		for i, a := range all {
			if !strings.Contains(a.String(), want[i]) || a.Written.IsZero() {
				t.Errorf("%s is %q, want %q", a.Dir, a, want[i])
			}
		}
		if dirs, err := filepath.Glob(m.Cfg.DataDir + ".*-*"); err != nil || len(dirs) != len(want) {
			t.Errorf("there are %q, %v; want %d directories with data", dirs, err, len(want))
		}
	}
	expect("restored from one", "generation 1, founded")
	putBack := func(aside string) {
		t.Helper()
		must.Get(PutBack(m.Cfg, aside))(t)
		if _, err := os.Stat(aside); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("an empty directory is left: %v", err)
		}
	}
	putBack(second.Aside)
	expect("restored from two", "generation 1, founded")
	if g := own(); g.ClusterID != one.ClusterID || g.From != "one" || !two.LeftBy(m.Cfg.StateDir) {
		t.Errorf("with the first restore's data it is in %+v", g)
	}
	putBack(first.Aside)
	expect("restored from one", "restored from two")
	if g := own(); g.ClusterID != founded.ClusterID || !one.LeftBy(m.Cfg.StateDir) {
		t.Errorf("with the original data it is in %+v", g)
	}

	// Another master may still be in a restored generation that this one never knew.
	before, later := one, one
	before.ClusterID, before.Began = "b", time.Now().Add(-time.Minute)
	later.ClusterID, later.Began = "c", time.Now().Add(time.Minute)
	if !before.LeftBy(m.Cfg.StateDir) || later.LeftBy(m.Cfg.StateDir) {
		t.Error("an undone restore counts as undone until the next one")
	}
}
