package pki

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// EnsureLeaves keeps a master's valid certificates, and issues the others. It only reads a CA's
// key if it has to sign. It returns the changes made so far even with an error.
func (s *Store) EnsureLeaves(l Leaves) ([]Change, error) {
	specs, err := l.specs()
	if err != nil {
		return nil, err
	}
	unlock, err := s.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	changes, err := s.ensureSigner()
	errs := []error{err}
	for _, spec := range specs {
		if spec.name == leafLeases && s.skipsLeases() {
			continue
		}
		made, err := s.ensureLeaf(spec, l.Learned || spec.name != leafAPIServer)
		changes = append(changes, made...)
		errs = append(errs, err)
	}
	return changes, errors.Join(append(errs, s.joinLeases())...)
}

// ensureSigner keeps the certificate of the current Kubernetes CA in a separate file: while that
// CA is being replaced, ca.crt also has the former one.
func (s *Store) ensureSigner() ([]Change, error) {
	file, caFile := s.file(SignerFile), s.file(caKubernetes+".crt")
	certs, err := readCerts(caFile)
	if err != nil {
		return nil, broken(caFile, err)
	}
	now := certs[0]
	if len(certs) > 1 {
		key, err := readKey(s.file(caKubernetes + ".key"))
		if err != nil {
			return nil, broken(s.file(caKubernetes+".key"), err)
		}
		if now, err = signer(certs, key); err != nil {
			return nil, broken(caFile, err)
		}
	}
	why := "another CA signs now"
	if have, err := readCerts(file); err != nil {
		why = plain(err)
	} else if len(have) == 1 && have[0].Equal(now) {
		return nil, nil
	}
	return []Change{{file, why}}, s.write(file, encodeCert(now.Raw), 0o644)
}

// ensureLeaf issues a certificate if the current one differs from want. With renounce, it also
// replaces one that a former CA signed.
func (s *Store) ensureLeaf(want leaf, renounce bool) ([]Change, error) {
	keyFile, certFile := s.file(want.name+".key"), s.file(want.name+".crt")
	roots, err := readCerts(s.file(want.ca + ".crt"))
	if err != nil {
		return nil, broken(s.file(want.ca+".crt"), err)
	}
	key, keyFault := readKey(keyFile)
	if keyFault == nil {
		if err := tighten(keyFile, 0o600); err != nil {
			return nil, err
		}
	}
	certs, err := readCerts(certFile)
	switch {
	case keyFault != nil:
		return s.issue(want, nil, plain(keyFault), "its key: "+plain(keyFault))
	case err != nil:
		return s.issue(want, key, "", plain(err))
	}
	why := s.reissueReason(want, certs[0], key, roots)
	if why == "" && renounce {
		why = s.signedByFormerCA(want.ca, certs[0], roots)
	}
	if why != "" {
		return s.issue(want, key, "", why)
	}
	return nil, nil
}

// newKeyWanted is the reason for replacing a valid key.
const newKeyWanted = "new key"

// issue signs a certificate and writes it. why is the reason. If key is nil, it creates a new
// one, for the reason whyKey.
func (s *Store) issue(want leaf, key crypto.Signer, whyKey, why string) ([]Change, error) {
	keyFile, certFile := s.file(want.name+".key"), s.file(want.name+".crt")
	ca, err := s.authority(want.ca)
	if err != nil {
		return nil, fmt.Errorf("issue %s (%s): %w", certFile, why, err)
	}
	if ca.key == nil && whyKey == newKeyWanted {
		return nil, exitcode.Errorf(exitcode.Refused, "%s keeps its key: the CA's owner would first have to sign a certificate for a new one", certFile).
			WithHint("on one master at a time: systemctl stop hactl.target, remove %s, and run hactl bootstrap, which asks for a certificate", keyFile)
	}
	usable := key != nil && s.usable(want, certFile, key)
	var changes []Change
	if key == nil {
		if key, err = s.createKey(keyFile); err != nil {
			return nil, err
		}
		changes = append(changes, Change{keyFile, whyKey})
	}
	text, err := s.certify(ca, want, key, usable)
	if err != nil {
		return changes, err
	}
	if err := s.write(certFile, text, 0o644); err != nil {
		return changes, err
	}
	s.removeRequest(want)
	return append(changes, Change{certFile, why}), nil
}

// certify returns a certificate for key, in PEM, signed here or by the CA's owner.
func (s *Store) certify(ca *authority, want leaf, key crypto.Signer, usable bool) ([]byte, error) {
	if ca.key == nil {
		return s.signExternally(want, key, []*x509.Certificate{ca.cert}, usable)
	}
	der, err := s.sign(ca, want, key, leafLifetime)
	if err != nil {
		return nil, fmt.Errorf("sign %s: %w", want.name, err)
	}
	return encodeCert(der), nil
}

// usable reports whether the certificate in file still works, even if it is due.
func (s *Store) usable(want leaf, file string, key crypto.Signer) bool {
	certs, err := readCerts(file)
	roots, rerr := readCerts(s.file(want.ca + ".crt"))
	return err == nil && rerr == nil && matchesKey(certs[0], key) && s.statusOf(certs[0]) != StatusExpired && s.specMismatch(want, certs[0], roots) == ""
}

func plain(err error) string {
	if errors.Is(err, fs.ErrNotExist) {
		return "missing"
	}
	return "unreadable: " + err.Error()
}

// sign signs a certificate for key, which is valid for no longer than its CA.
func (s *Store) sign(ca *authority, want leaf, key crypto.Signer, lifetime time.Duration) ([]byte, error) {
	serial, err := newSerial()
	if err != nil {
		return nil, err
	}
	now := s.now()
	dns, ips := sortNames(want.names)
	tmpl := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               s.subject(want),
		NotBefore:             now.Add(-backdate),
		NotAfter:              now.Add(lifetime),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           want.usages,
		BasicConstraintsValid: true,
		DNSNames:              dns,
		IPAddresses:           parseIPs(ips),
	}
	if ca.cert.NotAfter.Before(tmpl.NotAfter) {
		tmpl.NotAfter = ca.cert.NotAfter
	}
	if tmpl.NotBefore.Before(ca.cert.NotBefore) {
		tmpl.NotBefore = ca.cert.NotBefore
	}
	return x509.CreateCertificate(rand.Reader, tmpl, ca.cert, key.Public(), ca.key)
}

// Signer returns the certificate of the current Kubernetes CA.
func (s *Store) Signer() (*x509.Certificate, error) {
	certs, err := readCerts(s.file(SignerFile))
	if err != nil {
		return nil, err
	}
	return certs[0], nil
}

func parseIPs(texts []string) (ips []net.IP) {
	for _, text := range texts {
		ips = append(ips, netip.MustParseAddr(text).AsSlice())
	}
	return ips
}
