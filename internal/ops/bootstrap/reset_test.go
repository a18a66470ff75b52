package bootstrap

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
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
		if err := l.MkdirAll(); err != nil {
			t.Fatal(err)
		}
		const secret = "PRIVATE KEY"
		write := func(path, text string) {
			t.Helper()
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write(l.TokenFile(), c.token)
		for _, path := range []string{
			"etc/hactl/.token.tmp-1", "etc/kubernetes/encryption.yaml", "etc/kubernetes/.encryption.yaml.tmp-12", "etc/kubernetes/.admin.conf.tmp-3",
			"etc/kubernetes/pki/ca.key", "etc/kubernetes/pki.before-restore-20261218-004428/ca.key", "etc/kubernetes/pki/.sa.key.tmp-4", "var/lib/hactl/.bootstrap.json.tmp-5", "var/lib/hactl/etcd/member/wal/0.wal",
			"var/lib/hactl-adopt/before.json", "var/lib/hactl-adopt.committed/pki/ca.key", "var/lib/hactl-adopt.undone/etcd.db",
		} {
			write(l.Under(path), secret)
		}
		var said bytes.Buffer
		if _, err := Reset(t.Context(), ResetConfig{Config: Config{Layout: l, Host: bare{}, Progress: &said}, Force: true}); err != nil {
			t.Fatal(err)
		}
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
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte("key"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	asked := ""
	_, err := Reset(t.Context(), ResetConfig{
		Config: Config{Layout: l, Host: bare{}, Confirm: func(question string) (bool, error) { asked = question; return false, nil }},
		Force:  true,
	})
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
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		if got := recoveryKeyWarning(l); !strings.Contains(got, file) {
			t.Errorf("the warning lacks %s: %q", file, got)
		}
	}
}
