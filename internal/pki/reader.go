package pki

import (
	"crypto/x509/pkix"
	"fmt"
	"time"
)

// Pair is a certificate and its key, in PEM, for a program that does not run on a master.
type Pair struct{ Cert, Key []byte }

func reader(name string) leaf {
	return leaf{name: name, ca: caKubernetes, subject: pkix.Name{CommonName: name, Organization: []string{OrgReaders}}, usages: clientOnly}
}

// IssueReader creates a key and a client certificate for a program with the given name, which may
// only read metrics and health. It returns both in PEM, and stores neither. It needs the CA's
// key.
func (s *Store) IssueReader(name string) (cert, key []byte, err error) {
	p, err := s.renew(reader(name), Pair{})
	return p.Cert, p.Key, err
}

// RenewReader returns have if it is a certificate like IssueReader's that is not due, and a new one otherwise.
func (s *Store) RenewReader(name string, have Pair) (Pair, error) { return s.renew(reader(name), have) }

// RenewServer does the same for a serving certificate from the Kubernetes CA, with one DNS name.
func (s *Store) RenewServer(name string, have Pair) (Pair, error) {
	return s.renew(leaf{name: name, ca: caKubernetes, subject: pkix.Name{CommonName: name}, usages: serverOnly, names: []string{name}}, have)
}

// renew returns have if it can be kept, by the rules for a master's own certificates, and otherwise a new pair.
func (s *Store) renew(want leaf, have Pair) (Pair, error) {
	roots, err := readCerts(s.file(want.ca + ".crt"))
	if err == nil && s.pairReissueReason(want, have, roots) == "" {
		return have, nil
	}
	return s.newPair(want, leafLifetime)
}

// newPair creates a key and its certificate, and stores neither.
func (s *Store) newPair(want leaf, lifetime time.Duration) (Pair, error) {
	ca, err := s.authority(want.ca)
	if err == nil && ca.key == nil {
		err = fmt.Errorf("%s.key: %w", want.ca, errExternalKey)
	}
	if err != nil {
		return Pair{}, fmt.Errorf("issue a certificate for %s: %w", want.name, err)
	}
	signer, key, err := newKeyPEM()
	if err != nil {
		return Pair{}, err
	}
	der, err := s.sign(ca, want, signer, lifetime)
	if err != nil {
		return Pair{}, fmt.Errorf("issue a certificate for %s: %w", want.name, err)
	}
	return Pair{encodeCert(der), key}, nil
}
