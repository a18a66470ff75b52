package master

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/test/must"
)

func prod() *config.Cluster {
	c := config.Default()
	c.Name = "prod"
	return c
}

// newSecrets creates the first master's secrets.
func newSecrets(t *testing.T) (layout.Layout, rendezvous.Secrets) {
	t.Helper()
	l := layout.Layout{Root: t.TempDir()}
	s := must.Get(EnsureSecrets(l, prod()))(t)
	return l, s
}

func TestAllMastersGetTheFirstOnesSecrets(t *testing.T) {
	empty := layout.Layout{Root: t.TempDir()}
	if s, err := ReadSecrets(empty, prod()); s != nil || err != nil {
		t.Errorf("where nothing is: %v, %v", s, err)
	}
	first, s := newSecrets(t)
	if len(s) != 10 {
		t.Errorf("%d secrets", len(s))
	}
	if again, err := EnsureSecrets(first, prod()); err != nil || !reflect.DeepEqual(again, s) {
		t.Errorf("made again they differ: %v", err)
	}
	for range 2 {
		must.Do(t, WriteSecrets(empty, prod(), s))
	}
	if got, err := ReadSecrets(empty, prod()); err != nil || !reflect.DeepEqual(got, s) {
		t.Errorf("what was copied differs: %v", err)
	}
	for name := range s {
		want := fs.FileMode(0o600)
		if strings.HasSuffix(name, ".crt") || strings.HasSuffix(name, ".pub") {
			want = 0o644
		}
		for _, l := range []layout.Layout{first, empty} {
			if fi, err := os.Stat(l.Under(name)); err != nil || fi.Mode().Perm() != want {
				t.Errorf("%s: %v, %v", name, fi.Mode(), err)
			}
		}
	}
}

// If copying or creating them is interrupted after any file, doing it again completes the set.
func TestSecretsAreCompleted(t *testing.T) {
	_, s := newSecrets(t)
	for name := range s {
		l := layout.Layout{Root: t.TempDir()}
		must.Do(t, WriteSecrets(l, prod(), s))
		must.Do(t, os.Remove(l.Under(name)))
		if got, err := ReadSecrets(l, prod()); got != nil || !errors.Is(err, ErrIncompleteSecrets) || !strings.Contains(err.Error(), name) {
			t.Errorf("without %s: %d, %v", name, len(got), err)
		}
		if err := WriteSecrets(l, prod(), s); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if got, err := ReadSecrets(l, prod()); err != nil || !reflect.DeepEqual(got, s) {
			t.Errorf("%s: %v", name, err)
		}
	}
	l, s := newSecrets(t)
	for _, name := range []string{"etc/kubernetes/pki/hactl/gossip.key", "etc/kubernetes/encryption.yaml"} {
		if _, ok := s[name]; !ok {
			t.Fatalf("no %s", name)
		}
		must.Do(t, os.Remove(l.Under(name)))
	}
	if _, err := EnsureSecrets(l, prod()); err != nil {
		t.Errorf("a making that was cut short: %v", err)
	}
}

func TestSecretsAreNeverReplaced(t *testing.T) {
	_, ours := newSecrets(t)
	l, theirs := newSecrets(t)
	for name := range ours {
		mixed := maps.Clone(theirs)
		if strings.HasSuffix(name, "encryption.yaml") || strings.HasSuffix(name, "gossip.key") {
			mixed[name] = ours[name]
		} else {
			mixed = ours
		}
		err := WriteSecrets(l, prod(), mixed)
		if exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), l.Under(name)) {
			t.Errorf("another %s: %v", name, err)
		}
	}
	if got, err := ReadSecrets(l, prod()); err != nil || !reflect.DeepEqual(got, theirs) {
		t.Errorf("the refused writing changed something: %v", err)
	}
}

func TestLostSecretsAreNotRecreated(t *testing.T) {
	l, _ := newSecrets(t)
	encryption := l.Under("etc/kubernetes/encryption.yaml")
	must.Do(t, os.Remove(encryption))
	must.Do(t, os.WriteFile(filepath.Join(l.PKI(), "apiserver.crt"), []byte("x"), 0o644))
	if _, err := EnsureSecrets(l, prod()); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), encryption) {
		t.Errorf("the key of the Secrets was lost: %v", err)
	}
	l, _ = newSecrets(t)
	must.Do(t, os.Remove(filepath.Join(l.PKI(), "etcd/ca.key")))
	if _, err := EnsureSecrets(l, prod()); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("a CA's key was lost: %v", err)
	}
}

// Everything from the network is checked before anything is written.
func TestForeignSecretsAreRefused(t *testing.T) {
	_, good := newSecrets(t)
	for want, spoil := range map[string]func(rendezvous.Secrets){
		"does not belong":   func(s rendezvous.Secrets) { s["etc/shadow"] = []byte("x") },
		"belong there":      func(s rendezvous.Secrets) { s["etc/kubernetes/pki/../../shadow"] = []byte("x") },
		"hold no":           func(s rendezvous.Secrets) { delete(s, "etc/kubernetes/pki/ca.key") },
		"gossip key":        func(s rendezvous.Secrets) { s["etc/kubernetes/pki/hactl/gossip.key"] = []byte("x") },
		"CA set's etcd/ca":  func(s rendezvous.Secrets) { s["etc/kubernetes/pki/etcd/ca.key"] = s["etc/kubernetes/pki/ca.key"] },
		"encryption.yaml":   func(s rendezvous.Secrets) { s["etc/kubernetes/encryption.yaml"] = nil },
		"CA set's sa.pub":   func(s rendezvous.Secrets) { s["etc/kubernetes/pki/sa.pub"] = []byte("x") },
		"CA set's front-pr": func(s rendezvous.Secrets) { s["etc/kubernetes/pki/front-proxy-ca.crt"] = []byte("x") },
	} {
		s := maps.Clone(good)
		spoil(s)
		l := layout.Layout{Root: t.TempDir()}
		must.Fail(t, WriteSecrets(l, prod(), s), want)
		if entries, err := os.ReadDir(l.Root); err != nil || len(entries) > 0 {
			t.Errorf("%s: something was written: %v", want, err)
		}
	}
}
