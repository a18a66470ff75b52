package pki

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

// owner signs the requests in the directory of s, like somebody who keeps the CA's key elsewhere.
type owner struct {
	*testing.T
	s    *Store
	cert *x509.Certificate
	key  crypto.Signer
	now  func() time.Time
}

// keepElsewhere leaves only the certificate of a company's CA in s.
func keepElsewhere(t *testing.T, s *Store) owner {
	t.Helper()
	companyCA(t, s)
	certs := must.Get(readCerts(s.file("ca.crt")))(t)
	key := must.Get(readKey(s.file("ca.key")))(t)
	remove(t, s.file("ca.key"))
	return owner{t, s, certs[0], key, s.now}
}

// sign returns the number of requests.
func (o owner) sign() int {
	o.Helper()
	files := must.Get(filepath.Glob(o.s.file(RequestsDir + "/*.csr")))(o.T)
	for _, file := range files {
		text := must.Get(os.ReadFile(file))(o.T)
		block, _ := pem.Decode(text)
		csr := must.Get(x509.ParseCertificateRequest(block.Bytes))(o.T)
		template := &x509.Certificate{
			SerialNumber: big.NewInt(7), Subject: csr.Subject, NotBefore: o.now().Add(-time.Minute), NotAfter: o.now().Add(leafLifetime),
			KeyUsage: x509.KeyUsageDigitalSignature, ExtraExtensions: csr.Extensions,
		}
		der := must.Get(x509.CreateCertificate(rand.Reader, template, o.cert, csr.PublicKey, o.key))(o.T)
		must.WriteFile(o.T, strings.TrimSuffix(file, ".csr")+".crt", string(encodeCert(der)))
	}
	return len(files)
}

// ensureAsked is like ensureAll, but continues after certificates that have not been signed yet.
func ensureAsked(s *Store, conf string) (changes []Change, errs []error) {
	a, err := s.EnsureCAs()
	if err != nil {
		return a, []error{err}
	}
	b, err := s.EnsureLeaves(leavesOf("m1"))
	c, kerr := s.EnsureKubeconfigs(conf, server)
	return append(b, c...), []error{err, kerr}
}

func TestACAWhoseKeyIsElsewhere(t *testing.T) {
	s, clock := newStore(t, t.TempDir())
	o, conf := keepElsewhere(t, s), t.TempDir()
	const asked = 6 // apiserver, its client certificate for kubelets, two programs, two kubeconfigs
	for range 2 {   // the second time nothing new is requested
		_, errs := ensureAsked(s, conf)
		for _, err := range errs {
			if exitcode.Of(err) != exitcode.Refused || Usable(err) || !strings.Contains(err.Error(), "waits to be signed") {
				t.Fatalf("%v", err)
			}
		}
	}
	if n := o.sign(); n != asked {
		t.Fatalf("%d requests, want %d", n, asked)
	}
	set, err := s.ReadCAs()
	if err != nil || string(set["ca.key"]) != externalKeyText {
		t.Errorf("other masters do not learn of it: %q, %v", set["ca.key"], err)
	}
	changes, errs := ensureAsked(s, conf)
	if errs[0] != nil || errs[1] != nil || len(changes) != asked {
		t.Fatalf("%v, %v", changes, errs)
	}
	if left, _ := filepath.Glob(s.file(RequestsDir + "/*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	if changes, errs := ensureAsked(s, conf); errs[0] != nil || errs[1] != nil || len(changes) > 0 {
		t.Errorf("again: %v, %v", changes, errs)
	}

	// New ones are requested long before the old ones expire, which are used until then.
	clock.t = clock.t.Add(leafLifetime - DefaultRenewBefore)
	_, errs = ensureAsked(s, conf)
	for _, err := range errs {
		if err == nil || !Usable(err) {
			t.Errorf("due: %v, usable: %v", err, Usable(err))
		}
	}
	o.sign()
	if _, errs = ensureAsked(s, conf); errs[0] != nil || errs[1] != nil {
		t.Errorf("signed anew: %v", errs)
	}
	if _, err := s.ChangeCA("ca"); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("a new CA: %v", err)
	}
	if _, err := s.Renew(Renewal{Names: []string{"apiserver"}, NewKeys: true}); exitcode.Of(err) != exitcode.Refused {
		t.Errorf("a new key: %v", err)
	}
}

// An upgrade does not wait for the owner of etcd's CA, but a new master asks for all certificates at once.
func TestAnOlderMasterNeedsNoNewSignature(t *testing.T) {
	s, _ := newStore(t, t.TempDir())
	conf := t.TempDir()
	ensureAsked(s, conf)
	remove(t, s.file(leafLeases+".crt"), s.file(leafLeases+".key"), s.file(LeasesFile))
	if LacksLeases(s.dir) {
		t.Error("it does without the certificate although it can sign one")
	}
	must.WriteFile(t, s.file("etcd/ca.key"), externalKeyText)
	if changes, errs := ensureAsked(s, conf); errs[0] != nil || len(changes) > 0 || !LacksLeases(s.dir) {
		t.Errorf("an older master: %v, %v", changes, errs)
	}
	remove(t, s.file("etcd/healthcheck-client.crt"))
	ensureAsked(s, conf)
	if _, err := os.Stat(s.file(RequestsDir + "/" + request(leafLeases) + ".csr")); err != nil {
		t.Errorf("a new master does not ask for it: %v", err)
	}
}

// An answer that does not match the request is rejected.
func TestAWrongCertificateIsRejected(t *testing.T) {
	s, _ := newStore(t, t.TempDir())
	o, conf := keepElsewhere(t, s), t.TempDir()
	ensureAsked(s, conf)
	o.sign()
	must.WriteFile(t, s.file(RequestsDir+"/apiserver.crt"), must.ReadFile(t, s.file(RequestsDir+"/scheduler.crt")))
	_, errs := ensureAsked(s, conf)
	if errs[0] == nil || !strings.Contains(errs[0].Error(), "apiserver.crt is not what was asked for: it has another key") {
		t.Errorf("%v", errs[0])
	}
	if _, err := os.Stat(s.file("apiserver.crt")); err == nil {
		t.Error("it was taken")
	}
}
