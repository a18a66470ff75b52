package retire

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/test/must"
)

// bare is a fake systemd without units.
type bare struct{ units.Host }

func (bare) Rendered() ([]string, error)             { return nil, nil }
func (bare) Remove(context.Context, ...string) error { return nil }
func (bare) Stop(context.Context, string) error      { return nil }

// reset removes all keys, including those in temporary files of interrupted writes. The token
// stays, and is mentioned while it is valid.
func TestResetLeavesNoKey(t *testing.T) {
	for _, c := range []struct {
		what, token string
		mentioned   bool
	}{
		{"a good token", pki.NewToken(time.Now().Add(time.Hour)), true},
		{"a token without an end", pki.NewToken(time.Time{}), true},
		{"an expired token", pki.NewToken(time.Now().Add(-time.Hour)), false},
	} {
		l := layout.Layout{Root: t.TempDir()}
		must.Do(t, l.MkdirAll())
		const secret = "PRIVATE KEY"
		must.WriteFile(t, l.TokenFile(), c.token)
		for _, path := range []string{
			"etc/hactl/.token.tmp-1", "etc/kubernetes/encryption.yaml", "etc/kubernetes/.encryption.yaml.tmp-12", "etc/kubernetes/.admin.conf.tmp-3",
			"etc/kubernetes/pki/ca.key", "etc/kubernetes/pki.before-restore-20261218-004428/ca.key", "etc/kubernetes/pki/.sa.key.tmp-4", "var/lib/hactl/.bootstrap.json.tmp-5", "var/lib/hactl/etcd/member/wal/0.wal",
			"var/lib/hactl-adopt/before.json", "var/lib/hactl-adopt.committed/pki/ca.key", "var/lib/hactl-adopt.undone/etcd.db",
		} {
			must.WriteFile(t, l.Under(path), secret)
		}
		var said bytes.Buffer
		must.Get(ResetMaster(t.Context(), converge.Config{Layout: l, Host: bare{}, Progress: &said}, true))(t)
		err := filepath.WalkDir(l.Root, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			text, err := os.ReadFile(path)
			if bytes.Contains(text, []byte(secret)) {
				t.Errorf("%s: %s is left", c.what, path)
			}
			return err
		})
		if _, kept := os.Stat(l.TokenFile()); errors.Join(err, kept) != nil {
			t.Error(err, kept)
		}
		if strings.Contains(said.String(), l.TokenFile()) != c.mentioned || strings.Contains(said.String(), c.token) {
			t.Errorf("%s: it said\n%s", c.what, &said)
		}
	}
}

// The question says that the keys of backups will be deleted, including those of an earlier
// cluster before a restore.
func TestResetNamesTheRecoveryKey(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	key, former := filepath.Join(l.PKI(), pki.RecoveryKeyFile), filepath.Join(l.PKI()+".before-restore-20261218-004428", pki.RecoveryKeyFile)
	for _, file := range []string{key, former} {
		must.WriteFile(t, file, "key")
	}
	asked := ""
	_, err := ResetMaster(t.Context(), converge.Config{
		Layout: l, Host: bare{}, Confirm: func(question string) (bool, error) { asked = question; return false, nil },
	}, true)
	if err != nil || !strings.Contains(asked, "copy "+key+" and "+former) {
		t.Errorf("asked %q, %v; want it to name %s and %s", asked, err, key, former)
	}
	if _, err := os.Stat(key); err != nil {
		t.Errorf("after a no: %v", err)
	}
}

func TestResetWarnsOfAnAdoptionsRecoveryKeys(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	for _, file := range []string{filepath.Join(l.AdoptionUndone(), filepath.Base(pki.RecoveryKeyFile)), filepath.Join(l.Adopted(), "pki", pki.RecoveryKeyFile)} {
		must.WriteFile(t, file, "")
		if got := recoveryKeyWarning(l); !strings.Contains(got, file) {
			t.Errorf("the warning lacks %s: %q", file, got)
		}
	}
}

func TestResetLeavesTheUsersFilesAmongTheKeys(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	issue := func() {
		t.Helper()
		store := must.Get(pki.New(pki.Config{Dir: l.PKI(), Cluster: "prod"}))(t)
		_, cas := store.EnsureCAs()
		_, leaves := store.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: "m1", Address: "127.0.0.1"}, ServiceIP: "10.96.0.1"})
		_, kubeconfigs := store.EnsureKubeconfigs(l.Kubernetes(), "https://127.0.0.1:6443")
		_, encryption := kube.EnsureEncryption(l)
		request := pki.WriteSecret(filepath.Join(l.PKI(), pki.RequestsDir, "admin.key"), nil) // as for a CA that is kept elsewhere
		must.Do(t, errors.Join(cas, leaves, kubeconfigs, encryption, request))
	}
	issue()
	aside := must.Get(master.MoveSecretsAside(l))(t)
	issue()
	users := []string{l.PKI() + "/etcd/prometheus.key", l.PKI() + "/oidc-ca.crt", l.PKI() + "/server.key", l.PKI() + "/webhook/ca.crt", aside + "/oidc-ca.crt"}
	for _, file := range users {
		must.WriteFile(t, file, "")
	}
	for range 2 {
		var said bytes.Buffer
		must.Get(ResetMaster(t.Context(), converge.Config{Layout: l, Host: bare{}, Progress: &said}, true))(t)
		var left []string
		err := filepath.WalkDir(l.Kubernetes(), func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				left = append(left, path)
			}
			return err
		})
		if err != nil || !slices.Equal(left, users) || strings.Count(said.String(), "hactl has not made it") != len(users) {
			t.Errorf("%v; left are %v, and it said\n%s", err, left, &said)
		}
	}
}

func TestResetKeepsAMembersDataWithoutItsConfiguration(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	wal := filepath.Join(l.EtcdData(), etcddata.MemberDir, "wal", "0.wal")
	intent := etcddata.NewIntent("prod", "m1", []etcddata.Peer{{Name: "m1", URL: "https://192.0.2.1:2380"}})
	must.Do(t, errors.Join(atomicfile.MkdirWrite(wal, nil, 0o600, 0o700), intent.Advance(l.State(), etcddata.Used, 1, 2)))
	reset := func() (kept bool, err error) {
		_, err = ResetMaster(t.Context(), converge.Config{Layout: l, Host: bare{}}, false)
		_, missing := os.Stat(wal)
		return missing == nil, err
	}
	if kept, err := reset(); exitcode.Of(err) != exitcode.Refused || !kept {
		t.Errorf("a member: %v, and its data is kept: %v", err, kept)
	}
	must.Do(t, etcddata.MarkRemoved(l.State()))
	if kept, err := reset(); err != nil || kept {
		t.Errorf("a removed member: %v, and its data is kept: %v", err, kept)
	}
}
