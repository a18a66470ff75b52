package pki

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"testing"
)

func TestCheckSuccession(t *testing.T) {
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	rotation := func() (*Store, Stages) {
		s, err := New(Config{Dir: t.TempDir(), Cluster: "prod"})
		ok(err)
		_, err = s.EnsureCAs()
		ok(err)
		stages, err := s.ChangeCA("ca")
		ok(err)
		return s, stages
	}
	store, ours := rotation()
	_, theirs := rotation()
	old, both, next := ours.Now["ca.crt"], ours.Trust["ca.crt"], ours.Alone["ca.crt"]

	// Anybody can copy the endorsement into a certificate with another key, or the key as well into
	// one that the key has not signed.
	genuine, err := parseCerts(next)
	ok(err)
	key, err := newKey()
	ok(err)
	copied, err := store.selfSign(key, "kubernetes", genuine[0].URIs...)
	ok(err)
	template := &x509.Certificate{SerialNumber: genuine[0].SerialNumber, URIs: genuine[0].URIs, IsCA: true, BasicConstraintsValid: true}
	unsigned, err := x509.CreateCertificate(rand.Reader, template, template, genuine[0].PublicKey, key)
	ok(err)

	oldKey, err := parseKey(ours.Now["ca.key"])
	ok(err)
	extended, err := store.selfSign(oldKey, "kubernetes")
	ok(err)
	if !Related(both, next) || !Related(both, old) || Related(slices.Concat(old, theirs.Now["ca.crt"]), both) {
		t.Error("only the CAs of a rotation are related")
	}

	cases := map[string]struct {
		trusted, offered []byte
		accepted         bool
	}{
		"nothing changes":           {old, old, true},
		"a rotation begins":         {old, both, true},
		"it ends":                   {both, next, true},
		"the same key, signed anew": {old, encodeCert(extended), true},
		"the same key, not signed":  {next, encodeCert(unsigned), false},
		"it was missed":             {old, next, true},
		"another CA":                {old, theirs.Now["ca.crt"], false},
		"another CA beside ours":    {old, slices.Concat(old, theirs.Now["ca.crt"]), false},
		"another CA's successor":    {old, slices.Concat(old, theirs.Alone["ca.crt"]), false},
		"the retired CA comes back": {next, both, false},
		"a copied endorsement":      {old, encodeCert(copied), false},
		"a copied key":              {old, encodeCert(unsigned), false},
		"no CA":                     {old, nil, false},
	}
	for name, c := range cases {
		if err := CheckSuccession(c.trusted, c.offered); (err == nil) != c.accepted {
			t.Errorf("%s: %v", name, err)
		}
	}

	// Each mutant is CheckSuccession without one of its rules, and accepts a CA that a case refuses.
	takenForGenuine := func(forged []byte) func(trusted, offered []byte) error {
		return func(trusted, offered []byte) error {
			return CheckSuccession(trusted, bytes.ReplaceAll(offered, forged, next))
		}
	}
	for name, mutant := range map[string]func(trusted, offered []byte) error{
		"any endorsement will do, whoever has signed it": func(trusted, offered []byte) error {
			return CheckSuccession(slices.Concat(trusted, theirs.Now["ca.crt"]), offered)
		},
		"the first CA vouches for the others": func(trusted, offered []byte) error {
			_, rest := pem.Decode(offered)
			return CheckSuccession(trusted, offered[:len(offered)-len(rest)])
		},
		"a retired CA comes back":               func(trusted, offered []byte) error { return CheckSuccession(slices.Concat(trusted, old), offered) },
		"an endorsement counts for another key": takenForGenuine(encodeCert(copied)),
		"a CA need not have signed itself":      takenForGenuine(encodeCert(unsigned)),
	} {
		noticed := false
		for _, c := range cases {
			noticed = noticed || !c.accepted && mutant(c.trusted, c.offered) == nil
		}
		if !noticed {
			t.Errorf("nobody notices that %s", name)
		}
	}

	// Users bring their own CAs, and kubeadm's have RSA keys.
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	ok(err)
	_, edKey, err := ed25519.GenerateKey(rand.Reader)
	ok(err)
	for _, own := range []crypto.Signer{rsaKey, edKey} {
		ca, err := store.selfSign(own, "own")
		ok(err)
		endorsement, err := endorse(own, key.Public())
		ok(err)
		successor, err := store.selfSign(key, "kubernetes", endorsement)
		ok(err)
		if err := CheckSuccession(encodeCert(ca), encodeCert(successor)); err != nil {
			t.Errorf("%T: %v", own, err)
		}
	}
}
