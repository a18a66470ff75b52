package identity

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestARenewedIntermediateCAIsTheSameCluster(t *testing.T) {
	issued := func(key byte) []byte { // each time with another serial number
		root, own := ed25519.NewKeyFromSeed(make([]byte, 32)), ed25519.NewKeyFromSeed(append(make([]byte, 31), key))
		ca := &x509.Certificate{Subject: pkix.Name{CommonName: "kubernetes"}, IsCA: true, BasicConstraintsValid: true}
		der := must.Get(x509.CreateCertificate(rand.Reader, ca, &x509.Certificate{Subject: pkix.Name{CommonName: "root"}}, own.Public(), root))(t)
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	}
	r := Record{CA: issued(1)}
	if same, other := !r.HasOtherCA(issued(1)), !r.HasOtherCA(issued(2)); !same || other {
		t.Errorf("with the same key: %v; with another: %v", same, other)
	}
}
