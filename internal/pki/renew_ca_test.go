package pki

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

// Masters renew their CAs at different times, without talking to each other, and end with the same files.
func TestMastersRenewCAsAlike(t *testing.T) {
	first, clock := newStore(t, t.TempDir())
	conf := t.TempDir()
	mustEnsure(t, first, conf)
	before := must.Get(first.ReadCAs())(t)
	second, later := newStore(t, t.TempDir())
	must.Get(second.WriteCAs(before))(t)
	if changes := must.Get(first.RenewCAs())(t); len(changes) > 0 {
		t.Errorf("new CAs were renewed: %v", changes)
	}

	clock.t, later.t = start.Add(caLifetime-30*24*time.Hour), start.Add(caLifetime+400*24*time.Hour)
	mustEnsure(t, first, conf)
	leaf := must.Get(readCerts(first.file("apiserver.crt")))(t)[0]
	if _, err := second.EnsureCAs(); !strings.Contains(exitcode.HintOf(err), "renew-ca") {
		t.Errorf("an expired CA: %v", err)
	}
	for _, s := range []*Store{first, second} {
		if changes, again := must.Get(s.RenewCAs())(t), must.Get(s.RenewCAs())(t); len(changes) != 3 || len(again) != 0 {
			t.Fatalf("changed %v, and then %v", changes, again)
		}
	}
	a, b := must.Get(first.ReadCAs())(t), must.Get(second.ReadCAs())(t)
	for name := range a {
		if !bytes.Equal(a[name], b[name]) || bytes.Equal(a[name], before[name]) == strings.HasSuffix(name, ".crt") {
			t.Errorf("%s differs between the masters, or is a changed key, or an unchanged certificate", name)
		}
	}
	if err := CheckSuccession(before["ca.crt"], a["ca.crt"]); err != nil {
		t.Errorf("workers refuse it: %v", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(a["ca.crt"])
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: clock.t}); err != nil {
		t.Errorf("a certificate from before the renewal: %v", err)
	}
	if former, end := RenewedFrom(first.file("ca.crt")); !bytes.Equal(former, before["ca.crt"]) || !end.Equal(start.Add(caLifetime)) {
		t.Errorf("the former certificate ends at %v", end)
	}
	mustEnsure(t, second, t.TempDir())

	stages := must.Get(first.ChangeCA("ca"))(t)
	must.Do(t, os.WriteFile(first.file("ca.crt"), stages.Alone["ca.crt"], 0o644))
	if former, _ := RenewedFrom(first.file("ca.crt")); former != nil {
		t.Error("a CA that was rotated since counts as renewed")
	}
}

// An intermediate CA must not become self-signed, so its issuer has to renew it.
func TestRenewAnIntermediateCA(t *testing.T) {
	s, clock := newStore(t, t.TempDir())
	rootKey, key, other := must.Get(rsa.GenerateKey(rand.Reader, 2048))(t), must.Get(newKey())(t), must.Get(newKey())(t)
	issue := func(name string, public any, years int, isCA bool) string {
		tmpl := &x509.Certificate{
			SerialNumber: big.NewInt(int64(years)), Subject: pkix.Name{CommonName: name}, NotBefore: start, NotAfter: start.AddDate(years, 0, 0),
			IsCA: isCA, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		}
		der := must.Get(x509.CreateCertificate(rand.Reader, tmpl, &x509.Certificate{Subject: pkix.Name{CommonName: "root"}}, public, rootKey))(t)
		file := filepath.Join(t.TempDir(), "ca.crt")
		must.Do(t, os.WriteFile(file, encodeCert(der), 0o600))
		return file
	}
	if err := os.Rename(issue("ours", key.Public(), 2, true), s.file("ca.crt")); err != nil || s.write(s.file("ca.key"), must.Get(encodeKey(key))(t), 0o600) != nil {
		t.Fatal(err)
	}
	mustEnsure(t, s, t.TempDir())
	clock.t = start.AddDate(3, 0, 0)
	for want, files := range map[string][]string{
		"only its issuer":       nil,
		"it is expired":         {issue("ours", key.Public(), 1, true)},
		"not a CA's":            {issue("ours", key.Public(), 5, false)},
		"has its subject":       {issue("theirs", key.Public(), 5, true)},
		"subject and key":       {issue("ours", other.Public(), 5, true)},
		"no such file":          {s.file("missing")},
		"ca.key cannot be used": {s.file("ca.key")},
	} {
		if changes, err := s.RenewCAs(files...); len(changes) > 0 || exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v and %v", want, changes, err)
		}
	}
	good := issue("ours", key.Public(), 9, true)
	if changes, again := must.Get(s.RenewCAs(good))(t), must.Get(s.RenewCAs(good))(t); len(changes) != 1 || len(again) != 0 {
		t.Errorf("changed %v, and then %v", changes, again)
	}
	mustEnsure(t, s, t.TempDir())
}
