package master

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/test/must"
)

func change(t *testing.T, now []byte) rotation.Spec {
	t.Helper()
	known, used, alone, err := kube.ChangeEncryption(now, "")
	must.Do(t, err)
	return rotation.Begin(EncryptionFiles(now), EncryptionFiles(known), EncryptionFiles(used), EncryptionFiles(alone))
}

func TestInstall(t *testing.T) {
	l, s := newSecrets(t)
	file := kube.EncryptionFile(l)
	o := change(t, s["etc/kubernetes/encryption.yaml"])
	before := must.Get(os.Stat(file))(t)
	for range 3 {
		if wrote, err := Install(l, o); err != nil || len(wrote) != 1 {
			t.Fatalf("%s: %q, %v", o.Stage, wrote, err)
		}
		if wrote, err := Install(l, o); err != nil || len(wrote) != 0 {
			t.Errorf("%s again: %q, %v", o.Stage, wrote, err)
		}
		have, err := os.ReadFile(file)
		if err != nil || string(have) != string(o.Files["etc/kubernetes/encryption.yaml"]) {
			t.Errorf("%s: %s, %v", o.Stage, have, err)
		}
		o = o.Advance()
	}
	// The file must remain the same one, so that it stays hidden from units that do not use it.
	if now, err := os.Stat(file); err != nil || !os.SameFile(before, now) || now.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", now, err)
	}
	must.Do(t, os.WriteFile(file, []byte("mine"), 0o600))
	if _, err := Install(l, o); !errors.Is(err, rotation.ErrEdited) || !strings.Contains(err.Error(), "copy it") {
		t.Errorf("a file of the user's own: %v", err)
	}
	o.Files = rotation.Files{"etc/passwd": nil}
	if _, err := Install(l, o); err == nil {
		t.Error("any file is written")
	}
}

// A power cut during a write: half of the file is written, and the complete one is beside it.
func TestAnIncompleteSecretIsReplaced(t *testing.T) {
	l, s := newSecrets(t)
	name := "etc/kubernetes/encryption.yaml"
	o := change(t, s[name])
	must.Do(t, os.WriteFile(newCopy(l, name), o.Files[name], 0o600))
	must.Do(t, os.WriteFile(l.Under(name), append(o.Files[name][:100:100], s[name][100:]...), 0o600))
	must.Do(t, completeReplacements(l))
	if have, err := os.ReadFile(l.Under(name)); err != nil || string(have) != string(o.Files[name]) {
		t.Errorf("%s, %v", have, err)
	}
	if _, err := os.Stat(newCopy(l, name)); err == nil {
		t.Error("its copy is still there")
	}
}

// A backup whose CAs have expired is restored with the certificates that the masters get by renewing them. A rotation
// that began before the renewal goes on.
func TestRenewedCAs(t *testing.T) {
	l, backup := newSecrets(t)
	decade := time.Now().AddDate(10, 0, 1)
	store := must.Get(pki.New(pki.Config{Dir: l.PKI(), Now: func() time.Time { return decade }}))(t)
	if files, err := RenewExpiredCAs(l, backup, time.Now()); err != nil || len(files) > 0 || CheckSecrets(l, backup) != nil {
		t.Errorf("valid CAs: %v, %v", files, err)
	}
	stages, err := store.ChangeCA("etcd/ca")
	_, err2 := store.RenewCAs()
	files, err3 := RenewExpiredCAs(layout.Layout{Root: t.TempDir()}, backup, decade)
	if err := errors.Join(err, err2, err3, CheckSecrets(l, backup)); err != nil || len(files) != 3 {
		t.Errorf("expired CAs: %v, %v", files, err)
	}
	if wrote, err := Install(l, BeginPKI(stages)); err != nil || len(wrote) != 1 {
		t.Errorf("the rotation wrote %v: %v", wrote, err)
	}
}
