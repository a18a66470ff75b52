package restore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/must"
)

// A destination has a newer backup soon after a restore. The same command must not go back to that one.
func TestSameCommandAfterANewBackup(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	name := func(revision int64) string {
		return backup.Manifest{Cluster: "prod", ID: "0123abcd", Made: time.Unix(revision, 0), Revision: revision}.Name()
	}
	id := func(revision int64) string { return strings.TrimSuffix(name(revision), ".tar.zst.age") }
	in := etcddata.NewIntent("prod", "m1", []etcddata.Peer{{Name: "m1", URL: "https://127.0.0.1:2380"}})
	in.State, in.MemberID, in.ClusterID = etcddata.Used, "1", "b"
	restored := etcddata.Generation{Number: 2, ClusterID: "b", Cause: etcddata.Restoring, From: id(1), Began: time.Now()}
	err := errors.Join(l.MkdirAll(), etcddata.WriteIntent(l.State(), l.EtcdData(), in), restored.Save(l.State()))
	for _, file := range []string{"member/wal/0000000000000000-0000000000000000.wal", "member/snap/db"} {
		err = errors.Join(err, atomicfile.MkdirWrite(filepath.Join(l.EtcdData(), file), nil, 0o600, 0o700))
	}
	must.Do(t, err)
	for _, tt := range []struct {
		arg, madeBy string
		refused     bool
	}{
		{"", "b", true},
		{"dir:///backups/", "b", true},
		{"dir:///backups", "a", false}, // the backup that was restored, or another one of the old cluster
		{"dir:///backups/" + name(2), "b", false},
		{name(2), "b", false},
		{"my.age", "b", false},
	} {
		r := run{session: session{layout: l}, src: &Source{ID: id(2), Manifest: backup.Manifest{EtcdID: tt.madeBy}, from: From{Backup: tt.arg}}}
		err := r.refuseAmbiguousNewest()
		if refused := exitcode.Of(err) == exitcode.Refused; refused != tt.refused || !refused && err != nil {
			t.Errorf("%q, made by %s: %v", tt.arg, tt.madeBy, err)
		}
	}
	r := run{session: session{layout: l}, src: &Source{ID: id(2), Manifest: backup.Manifest{EtcdID: "b"}}}
	meant := func(what string) {
		t.Helper()
		if err := r.refuseAmbiguousNewest(); err != nil {
			t.Errorf("%s, the newest backup is the right one: %v", what, err)
		}
	}
	long := restored
	long.Began = time.Now().Add(-2 * repeatWindow)
	must.Do(t, long.Save(l.State()))
	meant("long after the restore")
	must.Do(t, errors.Join(restored.Save(l.State()), os.RemoveAll(l.EtcdData())))
	meant("if the data are lost")
}

func TestNothingIsRestoredDuringAnAdoption(t *testing.T) {
	r := run{session: session{layout: layout.Layout{Root: t.TempDir()}}, src: &Source{close: func() {}}}
	must.WriteFile(t, r.layout.AdoptionFile(), "{}")
	if err := r.plan(); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "adoption") {
		t.Error(err)
	}
}

// A new machine has no adoption to commit.
func TestAnAdoptionsSettingsAreNotRestored(t *testing.T) {
	var zero layout.Layout
	r := run{session: session{layout: layout.Layout{Root: t.TempDir()}}, src: &Source{close: func() {}, Files: map[string][]byte{
		zero.ConfigFile()[1:]:                  []byte("name: prod\n"),
		zero.ConfigDropIns()[1:] + "/own.yaml": []byte("watchdog: {every: 2s}\n"),
		zero.AdoptionDropIn()[1:]:              []byte("singletons: []\n"),
	}}}
	defer r.src.Close()
	must.Do(t, r.chooseConfig())
	if got, err := os.ReadDir(r.configFile + ".d"); err != nil || len(got) != 1 || got[0].Name() != "own.yaml" {
		t.Errorf("drop-ins: %v, %v; want own.yaml", got, err)
	}
}

func TestNoNodeAndNoQuestionHoldsUpARestore(t *testing.T) {
	got := (&run{session: newSession(Options{}), src: &Source{}}).newOnline().master.Wanted
	if !got.FromBackup || !got.KeepAddons || !got.NodeOptional {
		t.Errorf("%+v", got)
	}
}
