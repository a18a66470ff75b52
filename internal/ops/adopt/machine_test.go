package adopt

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/jointoken"
	"github.com/hactl/hactl/internal/ops/retire"
	"github.com/hactl/hactl/internal/ops/rotate"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/upgrade/control"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

func TestTheDataIsInOnePlace(t *testing.T) {
	theirs, ours := t.TempDir(), filepath.Join(t.TempDir(), "etcd")
	if moveMember(ours, theirs) == nil {
		t.Error("an etcd would be started without data")
	}
	must.WriteFile(t, filepath.Join(theirs, "member/wal/0"), "log")
	for range 2 {
		if err := moveMember(theirs, ours); err != nil || putBarrier(theirs) != nil {
			t.Fatal(err)
		}
	}
	if os.MkdirAll(filepath.Join(theirs, "member/snap"), 0o700) == nil {
		t.Error("an etcd could start in the old directory")
	}
	for range 2 {
		if err := moveMember(ours, theirs); err != nil || !exists(filepath.Join(theirs, "member/wal/0")) || exists(filepath.Join(ours, "member")) {
			t.Fatal("the data is not back:", err)
		}
	}
	must.WriteFile(t, filepath.Join(ours, "member/wal/0"), "another log")
	if moveMember(theirs, ours) == nil {
		t.Error("one of two copies was chosen")
	}
}

func TestAMemberOnlyStopsWhileAllOthersAreHealthy(t *testing.T) {
	masters := []config.Master{{Name: "m1"}, {Name: "m2"}}
	for _, c := range []struct {
		other etcdadmin.MemberStatus
		may   bool
	}{
		{etcdadmin.MemberStatus{Name: "m2", Reachable: true, LeaderID: "1", Role: etcdadmin.Voter}, true},
		{etcdadmin.MemberStatus{Name: "m2", Reachable: true, LeaderID: "1", Role: etcdadmin.Learner}, false},
		{etcdadmin.MemberStatus{Name: "m2", Reachable: true, Role: etcdadmin.Voter}, false},
		{etcdadmin.MemberStatus{Name: "m2"}, false},
		{etcdadmin.MemberStatus{}, false},
	} {
		if err := unhealthy(masters, []etcdadmin.MemberStatus{{Name: "m1"}, c.other}, "m1"); (err == nil) != c.may {
			t.Errorf("%+v: %v", c.other, err)
		}
	}
}

func TestRotatedKeysEndTheWayBack(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	ca := filepath.Join(l.PKI(), "ca.crt")
	must.WriteFile(t, ca, "old")
	must.WriteFile(t, kube.EncryptionFile(l), noEncryption)
	b := before{Etcd: plan.EtcdRelease}
	if err := b.capture(l, nil); err != nil || b.undoBlockers(l) != nil {
		t.Fatal(err, b.undoBlockers(l))
	}
	_, used, _, err := kube.ChangeEncryption([]byte(noEncryption), "")
	if err != nil {
		t.Fatal("hactl secrets rotate could not begin:", err)
	}
	must.WriteFile(t, ca, "new")
	must.WriteFile(t, kube.EncryptionFile(l), string(used))
	if got := b.undoBlockers(l); !slices.Equal(got, []string{kube.EncryptionFile(l), ca}) {
		t.Error(got)
	}
}

// installed writes the files of a master.
func installed(t *testing.T, l layout.Layout, more string) {
	t.Helper()
	c := must.Get(config.Parse("cluster.yaml", []byte("{apiVersion: hactl/v1alpha1, kind: Cluster, name: a, masters: [{name: m1, address: 192.0.2.1}]"+more+"}")))(t)
	_, err1 := master.EnsureSecrets(l, c)
	host, err2 := master.New(c, "m1", l, master.Binaries{})
	must.Do(t, errors.Join(err1, err2, host.WriteFiles()))
}

func TestAnUndoLeavesTheUsersFilesAndNoOthers(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	named, unnamed := filepath.Join(l.Kubernetes(), "audit-policy.yaml"), filepath.Join(l.Kubernetes(), "authentication.yaml")
	must.WriteFile(t, named, "the user's")
	must.WriteFile(t, unnamed, "the user's")
	var b before
	must.Do(t, b.capture(l, nil))
	installed(t, l, fmt.Sprintf(", apiServer: {extraArgs: {audit-policy-file: %q}}", named))
	if text, _ := os.ReadFile(named); string(text) != "the user's" {
		t.Errorf("the audit policy is now %q", text)
	}
	must.Do(t, b.removeAdded(l))
	err := filepath.WalkDir(l.Kubernetes(), func(path string, entry fs.DirEntry, err error) error {
		if text, _ := os.ReadFile(path); err == nil && !entry.IsDir() && string(text) != "the user's" {
			t.Errorf("an undo overlooks %s", path)
		}
		return err
	})
	if err != nil || !exists(named) || !exists(unnamed) {
		t.Error("a file of the user's is gone:", err)
	}
}

// Only root could make files of other users, so find only says where it would look for them.
func TestAnUndoGivesBackWhatTheUnitsHaveWritten(t *testing.T) {
	bin := t.TempDir()
	find := "#!/bin/sh\nfor p; do test \"$p\" != -type || exit 1; echo \"<${p##*/}>\"; done"
	must.Do(t, os.WriteFile(filepath.Join(bin, "find"), []byte(find), 0o700))
	t.Setenv("PATH", bin)
	var said strings.Builder
	l := layout.Layout{Root: t.TempDir()}
	s := &session{Runner: steps.NewRunner(&said, nil), layout: l, cluster: config.Default()}
	s.cluster.APIServer.ExtraArgs = map[string]string{"audit-log-path": l.Under("/var/log/api.log")}
	for _, file := range []string{"lib/hactl/etcd/member/wal/0", "log/hactl/audit.log", "log/api.log", "log/api-2026-01-02T03-04-05.678.log.gz", "log/api-gateway.log"} {
		must.WriteFile(t, l.Under("/var/"+file), "")
	}
	s.giveBack(t.Context())
	if got := strings.Join(regexp.MustCompile(`<.*?>`).FindAllString(said.String(), -1), ""); got != "<etcd><hactl><api.log><api-2026-01-02T03-04-05.678.log.gz>" {
		t.Error(said.String())
	}
}

func TestExpiredCertificatesEndTheWayBack(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	installed(t, l, "")
	var b before
	if err := b.capture(l, nil); err != nil || b.expiring(time.Now()) != nil {
		t.Fatal(err, b.expiring(time.Now()))
	}
	got := b.expiring(time.Now().AddDate(2, 0, 0))
	if !slices.Contains(got, l.Kubeconfig("admin")) || !slices.Contains(got, filepath.Join(l.PKI(), "etcd/peer.crt")) || slices.Contains(got, filepath.Join(l.PKI(), "ca.crt")) {
		t.Error(got)
	}
}

func TestTheElectionsAreInADropIn(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	must.WriteFile(t, l.ConfigFile(), `{apiVersion: hactl/v1alpha1, kind: Cluster, name: a, masters: [{name: m1, address: 192.0.2.1}],
  singletons: [{name: kube-scheduler}, {name: kube-controller-manager, extraArgs: {v: "2"}}, {name: own, command: [/bin/own], ttl: 9s}]}`)
	c := must.Get(config.Load(l))(t)
	plan.Elections{plan.Scheduler: {"leader-elect": "true"}, plan.ControllerManager: {"leader-elect": "true"}}.Join(c)
	must.Do(t, errors.Join(writeElections(l, c), checkElections(l, c)))
	loaded := must.Get(config.Load(l))(t)
	want, _ := config.Marshal(c)
	if got, _ := config.Marshal(loaded); string(got) != string(want) { // or an interrupted apply could not continue
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	must.WriteFile(t, filepath.Join(l.ConfigDropIns(), "zzz.yaml"), "singletons: null")
	if checkElections(l, c) == nil {
		t.Error("hactl's controller manager would work beside kubeadm's")
	}
}

func TestANewerEtcdEndsTheWayBack(t *testing.T) {
	b := before{Etcd: "3.5"}
	if b.undoBlockers(layout.Layout{Root: t.TempDir()}) == nil {
		t.Error("kubeadm's etcd would get data that it refuses")
	}
}

func TestMastersAndVersionsStayDuringAnAdoption(t *testing.T) {
	cfg := converge.Config{Layout: layout.Layout{Root: t.TempDir()}, DryRun: true}
	must.WriteFile(t, cfg.Layout.AdoptionFile(), "{}")
	_, reset := retire.ResetMaster(t.Context(), cfg, false)
	_, leave := retire.LeaveMaster(t.Context(), cfg)
	for name, err := range map[string]error{"reset": reset, "leave": leave, "upgrade": control.Apply(t.Context(), control.Options{Layout: cfg.Layout})} {
		if exitcode.Of(err) != exitcode.Refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestNoKeyIsRotatedBeforeTheCommit(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	must.WriteFile(t, l.AdoptionFile(), "{}")
	if _, err := rotate.Secrets(t.Context(), rotate.Options{Layout: l}); exitcode.Of(err) != exitcode.Refused {
		t.Error(err)
	}
}

func TestNoJoinTokenIsMadeBeforeTheCommit(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	must.WriteFile(t, l.AdoptionDropIn(), "{}")
	if err := jointoken.Rotate(t.Context(), jointoken.Options{Layout: l}); exitcode.Of(err) != exitcode.Refused {
		t.Error(err)
	}
}

func TestResetSparesAMasterThatKubeadmHasBack(t *testing.T) {
	cfg := converge.Config{Layout: layout.Layout{Root: t.TempDir()}, DryRun: true}
	must.WriteFile(t, filepath.Join(manifestDir(cfg.Layout), "kube-apiserver.yaml"), "{}")
	if _, err := retire.ResetMaster(t.Context(), cfg, false); exitcode.Of(err) != exitcode.Refused {
		t.Error(err)
	}
}

func TestAMemberThatDoesNotStartOnlyReturnsToAnOldCluster(t *testing.T) {
	for _, c := range []struct {
		own, peer string
		may       bool
	}{{"v3.6", "3.6.0", true}, {"v3.7", "3.6.0", false}, {"v3.6", "3.7.0", false}, {"v3.6", "", false}, {"", "3.6.0", false}} {
		members := []etcdadmin.MemberStatus{{}, {StorageVersion: "3.6.0"}, {StorageVersion: c.peer}}
		if neverUpgraded("3.6", c.own, members, 2) != c.may {
			t.Errorf("%+v", c)
		}
	}
}

func TestEveryUndoKeepsItsRecoveryKey(t *testing.T) {
	s := &session{layout: layout.Layout{Root: t.TempDir()}}
	undone := s.layout.AdoptionUndone()
	for undos := 1; undos <= 3; undos++ {
		key, err := backup.NewRecoveryKey("prod")
		must.Do(t, err)
		must.WriteFile(t, s.layout.AdoptionFile(), "{}")
		must.WriteFile(t, filepath.Join(s.layout.PKI(), pki.RecoveryKeyFile), string(key))
		// It is interrupted, and runs again, after each of its removals.
		err = errors.Join(s.keepRecoveryKeys(), os.RemoveAll(s.layout.PKI()), s.keepRecoveryKeys(), os.RemoveAll(undone), s.keepRecoveryKeys(), s.finish(undone))
		must.Do(t, err)
		if ids, err := backup.ReadIdentities(filepath.Join(undone, "recovery.key")); len(ids) != undos {
			t.Fatalf("%d keys after %d undos: %v", len(ids), undos, err)
		}
	}
}
