package pki

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"os"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// BeforeRenewal ends the name of the copy that RenewCAs keeps of a CA's certificate file.
const BeforeRenewal = ".before-renewal"

// RenewCAs gives each CA that expires within a year a new certificate for the same key and subject, so that
// whatever trusts the old certificate accepts what the CA signs. files contain certificates that the owners of CAs
// have issued again. It does as much as possible, and returns the changes even with an error.
func (s *Store) RenewCAs(files ...string) ([]Change, error) {
	unlock, err := s.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	set, err := s.ReadCAs()
	if err != nil {
		return nil, err
	}
	var issued []*x509.Certificate
	for _, file := range files {
		cert, err := s.reissued(set, file)
		if err != nil {
			return nil, exitcode.Errorf(exitcode.Refused, "%s cannot be used: %w", file, err).
				WithHint("have the CA's certificate issued again with the same subject and key, and put only that into the file")
		}
		issued = append(issued, cert)
	}
	renewed, err := set.Renewed(s.now().Add(leafLifetime), issued...)
	var changes []Change
	for _, name := range caFiles() {
		if renewed[name] == nil {
			continue
		}
		if err := s.write(s.file(name+BeforeRenewal), set[name], 0o644); err != nil {
			return changes, err
		}
		if err := s.write(s.file(name), renewed[name], 0o644); err != nil {
			return changes, err
		}
		changes = append(changes, Change{s.file(name), "renewed with the same key"})
	}
	return changes, err
}

// reissued reads a file with a new certificate for one of the CAs in set.
func (s *Store) reissued(set CASet, file string) (*x509.Certificate, error) {
	certs, err := readCerts(file)
	if err != nil {
		return nil, err
	}
	next := certs[0]
	switch status := s.statusOf(next); {
	case len(certs) > 1:
		return nil, fmt.Errorf("it has %d certificates", len(certs))
	case !next.IsCA:
		return nil, errors.New("it is not a CA's certificate")
	case status == StatusEarly || status == StatusExpired:
		return nil, fmt.Errorf("it is %s", status)
	}
	for _, ca := range cas {
		have, _ := parseCerts(set[ca.name+".crt"]) // ReadCAs has checked them
		if slices.ContainsFunc(have, func(old *x509.Certificate) bool { return sameCA(old, next) && !next.NotAfter.Before(old.NotAfter) }) {
			return next, nil
		}
	}
	return nil, errors.New("no CA of this cluster has its subject and key, and expires earlier")
}

// Renewed returns new certificate files for the CAs that are among issued, or expire before due. Every master
// computes the same bytes, so they agree without asking each other. The error names CAs that only their owners can renew.
func (set CASet) Renewed(due time.Time, issued ...*x509.Certificate) (CASet, error) {
	if err := set.Check(); err != nil {
		return nil, err
	}
	renewed := CASet{}
	var errs []error
	for _, ca := range cas {
		name := ca.name + ".crt"
		certs, _ := parseCerts(set[name])
		key, _ := parseKey(set[ca.name+".key"]) // nil: it is kept elsewhere
		old, _ := signer(certs, key)
		var next []byte
		switch at := slices.IndexFunc(issued, func(c *x509.Certificate) bool { return sameCA(c, old) }); {
		case at >= 0 && !issued[at].Equal(old):
			next = issued[at].Raw
		case at >= 0 || old.NotAfter.After(due):
			continue
		case key == nil || !bytes.Equal(old.RawIssuer, old.RawSubject):
			errs = append(errs, exitcode.Errorf(exitcode.Refused, "%s is valid until %s, and only its issuer, %q, can renew it", name, day(old.NotAfter), old.Issuer).
				WithHint("have it issued again with the same subject and key; then hactl cert renew-ca FILE, on every master"))
			continue
		default:
			var err error
			if next, err = extend(old, key, due); err != nil {
				return nil, fmt.Errorf("sign %s: %w", name, err)
			}
		}
		for _, c := range certs {
			der := c.Raw
			if c == old {
				der = next
			}
			renewed[name] = append(renewed[name], encodeCert(der)...)
		}
	}
	return renewed, errors.Join(errs...)
}

// extend signs old again, with as many more lifetimes as it needs to outlast due. Nothing in the result is random:
// without a source of randomness, ECDSA signs according to RFC 6979.
func extend(old *x509.Certificate, key crypto.Signer, due time.Time) ([]byte, error) {
	next := *old
	for !next.NotAfter.After(due) {
		next.NotAfter = next.NotAfter.Add(caLifetime)
	}
	serial := sha256.Sum256(fmt.Appendf(nil, "%x %d", old.RawSubjectPublicKeyInfo, next.NotAfter.Unix()))
	next.SerialNumber, next.SignatureAlgorithm = new(big.Int).SetBytes(serial[:16]), x509.UnknownSignatureAlgorithm
	return x509.CreateCertificate(nil, &next, &next, key.Public(), key)
}

func sameCA(a, b *x509.Certificate) bool {
	return bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo) && bytes.Equal(a.RawSubject, b.RawSubject)
}

// SameCAs reports whether two files in PEM have certificates for the same subjects and keys.
func SameCAs(a, b []byte) bool {
	these, errA := parseCerts(a)
	those, errB := parseCerts(b)
	return errA == nil && errB == nil && slices.EqualFunc(these, those, sameCA)
}

// RenewedFrom returns what the certificate file of a CA contained before RenewCAs, and when that expires. It returns
// nil if the CA was not renewed, or has been replaced since.
func RenewedFrom(path string) (former []byte, end time.Time) {
	former, err := os.ReadFile(path + BeforeRenewal)
	if err != nil {
		return nil, end
	}
	now, err := os.ReadFile(path)
	if err != nil || bytes.Equal(now, former) || !SameCAs(now, former) {
		return nil, end
	}
	certs, _ := parseCerts(former)
	return former, slices.MinFunc(certs, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
}
