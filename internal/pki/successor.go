package pki

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// endorsed begins the URN with which a new CA's certificate proves who has made it: the rest is a
// signature of its public key by the CA that it replaces. Being part of the certificate, the proof
// goes wherever that goes, and outlasts the old key.
const endorsed = "hactl:endorsement:"

// endorsementText is what the old CA signs. Its beginning keeps it from being a certificate.
func endorsementText(publicKey []byte) []byte {
	return append([]byte("hactl: the next CA has this key\x00"), publicKey...)
}

// endorse returns old's endorsement of the next key.
func endorse(old crypto.Signer, next crypto.PublicKey) (*url.URL, error) {
	der, err := x509.MarshalPKIXPublicKey(next)
	if err != nil {
		return nil, err
	}
	_, hash := algorithm(old.Public())
	signature, err := crypto.SignMessage(old, rand.Reader, endorsementText(der), hash)
	return &url.URL{Scheme: "urn", Opaque: endorsed + base64.RawURLEncoding.EncodeToString(signature)}, err
}

// algorithm returns how a key signs endorsements.
func algorithm(key crypto.PublicKey) (x509.SignatureAlgorithm, crypto.Hash) {
	switch key.(type) {
	case *ecdsa.PublicKey:
		return x509.ECDSAWithSHA256, crypto.SHA256
	case *rsa.PublicKey:
		return x509.SHA256WithRSA, crypto.SHA256
	case ed25519.PublicKey:
		return x509.PureEd25519, 0
	}
	return x509.UnknownSignatureAlgorithm, 0
}

// succeeds reports whether next is old, was signed anew with old's own key, or is endorsed by old.
func succeeds(next, old *x509.Certificate) bool {
	switch {
	case next.Equal(old):
		return true
	case next.CheckSignatureFrom(next) != nil:
		return false
	case bytes.Equal(next.RawSubjectPublicKeyInfo, old.RawSubjectPublicKeyInfo):
		return true
	}
	how, _ := algorithm(old.PublicKey)
	return slices.ContainsFunc(next.URIs, func(u *url.URL) bool {
		text, ok := strings.CutPrefix(u.Opaque, endorsed)
		signature, err := base64.RawURLEncoding.DecodeString(text)
		return ok && err == nil && old.CheckSignature(how, endorsementText(next.RawSubjectPublicKeyInfo), signature) == nil
	})
}

// CheckSuccession returns an error unless each CA in offered has the key of one of trusted, or was made by
// ChangeCA to replace one of them. Both are PEM. It lets a machine learn CAs from a source that
// others can write to. No CA endorses its predecessor, so a retired one does not come back.
func CheckSuccession(trusted, offered []byte) error {
	have, err := parseCerts(trusted)
	if err != nil {
		return fmt.Errorf("the trusted CAs: %w", err)
	}
	all, err := parseCerts(offered)
	if err != nil {
		return err
	}
	for _, next := range all {
		if !slices.ContainsFunc(have, func(old *x509.Certificate) bool { return succeeds(next, old) }) {
			return fmt.Errorf("the CA %q is not endorsed by any CA that this machine trusts", next.Subject)
		}
	}
	return nil
}

// Related reports whether each CA in a is in b too, or is the predecessor or successor of one there.
// Both are PEM.
func Related(a, b []byte) bool {
	these, errA := parseCerts(a)
	those, errB := parseCerts(b)
	return errA == nil && errB == nil && !slices.ContainsFunc(these, func(x *x509.Certificate) bool {
		return !slices.ContainsFunc(those, func(y *x509.Certificate) bool { return succeeds(x, y) || succeeds(y, x) })
	})
}
