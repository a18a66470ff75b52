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

	"github.com/hactl/hactl/test/must"
)

func TestCheckSuccession(t *testing.T) {
	rotation := func() (*Store, Stages) {
		s := must.Get(New(Config{Dir: t.TempDir(), Cluster: "prod"}))(t)
		must.Get(s.EnsureCAs())(t)
		return s, must.Get(s.ChangeCA("ca"))(t)
	}
	store, ours := rotation()
	_, theirs := rotation()
	old, both, next := ours.Now["ca.crt"], ours.Trust["ca.crt"], ours.Alone["ca.crt"]

	// Anybody can copy the endorsement into a certificate with another key, or the key as well into
	// one that the key has not signed.
	genuine := must.Get(parseCerts(next))(t)
	key := must.Get(newKey())(t)
	copied := must.Get(store.selfSign(key, "kubernetes", genuine[0].URIs...))(t)
	template := &x509.Certificate{SerialNumber: genuine[0].SerialNumber, URIs: genuine[0].URIs, IsCA: true, BasicConstraintsValid: true}
	unsigned := must.Get(x509.CreateCertificate(rand.Reader, template, template, genuine[0].PublicKey, key))(t)

	oldKey := must.Get(parseKey(ours.Now["ca.key"]))(t)
	extended := must.Get(store.selfSign(oldKey, "kubernetes"))(t)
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
	rsaKey := must.Get(rsa.GenerateKey(rand.Reader, 2048))(t)
	edKey := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	for _, own := range []crypto.Signer{rsaKey, edKey} {
		ca := must.Get(store.selfSign(own, "own"))(t)
		endorsement := must.Get(endorse(own, key.Public()))(t)
		successor := must.Get(store.selfSign(key, "kubernetes", endorsement))(t)
		if err := CheckSuccession(encodeCert(ca), encodeCert(successor)); err != nil {
			t.Errorf("%T: %v", own, err)
		}
	}
}
