package pki

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"maps"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

func TestEnsureCAsRefusesABrokenSet(t *testing.T) {
	cases := []struct {
		name string
		harm func(t *testing.T, s *Store)
		want string // in the error
		hint string
	}{
		{"CA certificate gone", func(t *testing.T, s *Store) { remove(t, s.file("ca.crt")) }, "ca.crt is missing", "another master"},
		{"CA key gone", func(t *testing.T, s *Store) { remove(t, s.file("etcd/ca.key")) }, "etcd/ca.key is missing", "another master"},
		{"a whole CA gone", func(t *testing.T, s *Store) { remove(t, s.file("etcd/ca.key"), s.file("etcd/ca.crt")) }, "etcd/ca.key, etcd/ca.crt are missing", "another master"},
		{"service account key gone", func(t *testing.T, s *Store) { remove(t, s.file("sa.key")) }, "sa.key is missing", "another master"},
		{"all CAs gone, leaves left", func(t *testing.T, s *Store) {
			for _, f := range caFiles() {
				remove(t, s.file(f))
			}
		}, "etcd/peer.crt", "remove that directory"},
		{"CA certificate empty", func(t *testing.T, s *Store) { must.WriteFile(t, s.file("ca.crt"), "") }, "ca.crt cannot be used", "copy"},
		{"CA key cut", func(t *testing.T, s *Store) {
			must.WriteFile(t, s.file("ca.key"), must.ReadFile(t, s.file("ca.key"))[:80])
		}, "ca.key cannot be used", "copy"},
		{"CA key of another", func(t *testing.T, s *Store) { copyFile(t, s.file("etcd/ca.key"), s.file("ca.key")) }, "does not match its private key", "ca.crt"},
		{"a leaf as CA", func(t *testing.T, s *Store) {
			copyFile(t, s.file("apiserver.crt"), s.file("ca.crt"))
			copyFile(t, s.file("apiserver.key"), s.file("ca.key"))
		}, "not a CA", "ca.crt"},
		{"service account key garbage", func(t *testing.T, s *Store) { must.WriteFile(t, s.file("sa.key"), "x") }, "sa.key cannot be used", "copy"},
		{"public key of another", func(t *testing.T, s *Store) { must.WriteFile(t, s.file("sa.pub"), "x") }, "sa.pub cannot be used", "copy"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s, _ := fullStore(t)
			c.harm(t, s)
			before := tree(t, s.dir)
			_, err := s.EnsureCAs()
			var coded *exitcode.Error
			if !errors.As(err, &coded) || coded.Code != exitcode.Refused || !strings.Contains(err.Error(), c.want) || !strings.Contains(coded.Hint, c.hint) {
				t.Errorf("%v, hint %q; want a refusal with %q and %q", err, coded.Hint, c.want, c.hint)
			}
			if !maps.Equal(before, tree(t, s.dir)) {
				t.Error("the refusal changed files")
			}
		})
	}
}

func TestPublicKeyIsMadeAgain(t *testing.T) {
	s, _ := fullStore(t)
	want := must.ReadFile(t, s.file("sa.pub"))
	remove(t, s.file("sa.pub"))
	if changes := mustEnsure(t, s, t.TempDir()); changes[0].File != s.file("sa.pub") || must.ReadFile(t, s.file("sa.pub")) != want {
		t.Errorf("%v", changes)
	}
}

func TestClockBehindTheCA(t *testing.T) {
	s, clk := fullStore(t)
	clk.t = start.Add(-time.Hour)
	_, err := s.EnsureCAs()
	if err == nil || !strings.Contains(err.Error(), "clock") {
		t.Errorf("%v; want one that names the clock", err)
	}
}

// companyCA puts a company's intermediate CA into the directory of s, and returns its root.
func companyCA(t *testing.T, s *Store) (root *x509.Certificate) {
	t.Helper()
	sign := func(name string, parent *x509.Certificate, by crypto.Signer) (*x509.Certificate, crypto.Signer) {
		key := must.Get(rsa.GenerateKey(rand.Reader, 2048))(t)
		tmpl := &x509.Certificate{
			SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: start.Add(-time.Hour), NotAfter: start.Add(caLifetime),
			KeyUsage: x509.KeyUsageCertSign, BasicConstraintsValid: true, IsCA: true,
		}
		if parent == nil {
			parent, by = tmpl, key
		}
		der := must.Get(x509.CreateCertificate(rand.Reader, tmpl, parent, key.Public(), by))(t)
		cert := must.Get(x509.ParseCertificate(der))(t)
		return cert, key
	}
	root, rootKey := sign("Company Root", nil, nil)
	cert, key := sign("Company Kubernetes", root, rootKey)
	text := must.Get(encodeKey(key))(t)
	must.WriteFile(t, s.file("ca.crt"), string(encodeCert(cert.Raw)))
	must.WriteFile(t, s.file("ca.key"), string(text))
	return root
}

// Only a company's intermediate CA exists: the rest is created.
func TestOwnCA(t *testing.T) {
	s, _ := newStore(t, t.TempDir())
	root := companyCA(t, s)
	own := must.ReadFile(t, s.file("ca.crt"))
	mustEnsure(t, s, t.TempDir())
	if must.ReadFile(t, s.file("ca.crt")) != own {
		t.Fatal("it was replaced")
	}
	for _, leaf := range []string{"apiserver", "scheduler"} {
		certs, err := readCerts(s.file(leaf + ".crt"))
		if err != nil || certs[0].Issuer.CommonName != "Company Kubernetes" {
			t.Errorf("%s: signed by %v, %v", leaf, certs[0].Issuer, err)
		}
	}
	if changes := mustEnsure(t, s, t.TempDir()); len(changes) > len(users) { // the kubeconfigs of a different directory
		t.Errorf("made again: %v", changes)
	}

	s, _ = newStore(t, t.TempDir())
	companyCA(t, s)
	must.WriteFile(t, s.file("ca.crt"), must.ReadFile(t, s.file("ca.crt"))+string(encodeCert(root.Raw)))
	if _, err := s.EnsureCAs(); err == nil || !strings.Contains(err.Error(), "has 2 certificates") {
		t.Errorf("a whole chain: %v", err)
	}
	remove(t, s.file("ca.crt"))
	if _, err := s.EnsureCAs(); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "ca.crt") {
		t.Errorf("the key alone: %v", err)
	}
}

func TestPassphrase(t *testing.T) {
	for _, text := range []string{
		"-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n",
		"-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nAAAA\n-----END RSA PRIVATE KEY-----\n",
	} {
		s, _ := newStore(t, t.TempDir())
		companyCA(t, s)
		must.WriteFile(t, s.file("ca.key"), text)
		_, err := s.EnsureCAs()
		var coded *exitcode.Error
		if !errors.As(err, &coded) || !strings.Contains(err.Error(), "passphrase") || !strings.Contains(coded.Hint, "openssl pkey -in "+s.file("ca.key")) {
			t.Errorf("%v", err)
		}
	}
}
