package pki

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/ondisk"
)

// The CAs of a set, by file name without extension.
const (
	caKubernetes = "ca"
	caEtcd       = "etcd/ca"
	caFrontProxy = "front-proxy-ca"
)

var cas = []struct{ name, commonName string }{
	{caKubernetes, "kubernetes-ca"},
	{caEtcd, "etcd-ca"},
	{caFrontProxy, "front-proxy-ca"},
}

// SignerFile contains only the certificate of the current Kubernetes CA, because the controller
// manager accepts only one.
const SignerFile = "signer.crt"

// The service accounts' key pair.
const (
	saKey = "sa.key"
	saPub = "sa.pub"
)

// creationMarker exists while the CA set is being created. It distinguishes a set whose creation was
// interrupted, which is completed, from one that has lost files, which is not.
const creationMarker = ".making-ca-set"

// caFiles lists all files of a CA set, with keys before the files that are made from them.
func caFiles() []string {
	var files []string
	for _, ca := range cas {
		files = append(files, ca.name+".key", ca.name+".crt")
	}
	return append(files, saKey, saPub)
}

// SharedFiles lists the files that all masters share, relative to Config.Dir: the CA set and the
// GossipKeyFile.
func SharedFiles() []string { return append(caFiles(), GossipKeyFile) }

// authority is a CA with its key, unless that is kept elsewhere.
type authority struct {
	cert *x509.Certificate
	key  crypto.Signer // nil: kept elsewhere
}

// EnsureCAs creates the CA set if none of its files exist. Otherwise it checks that every file is
// readable, that keys and certificates match, and that the certificates belong to CAs and are
// valid. It completes a set whose creation was interrupted, but refuses (exitcode.Refused) one
// that has lost files, since the other masters would not trust a new CA.
func (s *Store) EnsureCAs() ([]Change, error) {
	unlock, err := s.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	making, err := exists(s.file(creationMarker))
	if err != nil {
		return nil, err
	}
	var present, missing []string
	for _, f := range caFiles() {
		ok, err := exists(s.file(f))
		if err != nil {
			return nil, err
		}
		if ok {
			present = append(present, f)
		} else {
			missing = append(missing, f)
		}
	}
	switch {
	case len(missing) == 0, making:
	case len(missing) == 1 && missing[0] == saPub: // made from sa.key
	case len(present) > 0 && !s.ownCAs(present):
		return nil, s.lost(present, missing)
	default:
		if left := s.orphanedLeaves(); len(left) > 0 {
			return nil, s.lost(left, missing)
		}
		if err := s.checkOwn(); err != nil {
			return nil, err
		}
		if err := s.write(s.file(creationMarker), []byte("The CA set is being made. If this stays, run the same command again.\n"), 0o600); err != nil {
			return nil, err
		}
		making = true
	}
	changes, err := s.completeCAs()
	if err != nil {
		return changes, err
	}
	if making {
		if err := os.Remove(s.file(creationMarker)); err != nil {
			return changes, fmt.Errorf("finish the CA set: %w", err)
		}
	}
	return changes, nil
}

// ownCAs reports whether the existing files are the user's own CAs, from which the set should be
// created: certificates, with or without their keys, and none of the files that only a complete
// set has.
func (s *Store) ownCAs(present []string) bool {
	if there, err := exists(s.file(GossipKeyFile)); there || err != nil || slices.Contains(present, saKey) || slices.Contains(present, saPub) {
		return false
	}
	return !slices.ContainsFunc(cas, func(ca struct{ name, commonName string }) bool {
		return slices.Contains(present, ca.name+".key") && !slices.Contains(present, ca.name+".crt")
	})
}

// checkOwn rejects the user's own Kubernetes CA if its file has several certificates: clients of
// any of these CAs would be accepted, under any name.
func (s *Store) checkOwn() error {
	file := s.file(caKubernetes + ".crt")
	certs, err := readCerts(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return broken(file, err)
	}
	if len(certs) > 1 {
		return exitcode.Errorf(exitcode.Refused, "%s has %d certificates, and the API servers would accept clients of any of these CAs", file, len(certs)).
			WithHint("leave only the certificate of ca.key in it, even if that is an intermediate CA")
	}
	return nil
}

// lost refuses to replace missing files.
func (s *Store) lost(present, missing []string) error {
	return exitcode.Errorf(exitcode.Refused,
		"the set of CA files in %s is incomplete: %s missing, but %s there; the other masters and clients would not trust new ones",
		s.dir, are(missing), are(present)).
		WithHint("copy the missing files from another master (or a backup) into %s; only if the cluster never ran, remove that directory and run this again", s.dir)
}

func are(names []string) string {
	if len(names) == 1 {
		return names[0] + " is"
	}
	return strings.Join(names, ", ") + " are"
}

// orphanedLeaves lists certificates that a lost CA set must have signed.
func (s *Store) orphanedLeaves() []string {
	var left []string
	for _, stem := range leafNames {
		if ondisk.Exists(s.file(stem + ".crt")) {
			left = append(left, stem+".crt")
		}
	}
	return left
}

// completeCAs creates what is missing, and checks the rest.
func (s *Store) completeCAs() ([]Change, error) {
	var changes []Change
	var errs []error
	for _, ca := range cas {
		made, err := s.completeCA(ca.name, ca.commonName)
		changes = append(changes, made...)
		errs = append(errs, err)
	}
	made, err := s.completeServiceAccounts()
	return append(changes, made...), errors.Join(append(errs, err)...)
}

func (s *Store) completeCA(name, commonName string) ([]Change, error) {
	var changes []Change
	keyFile, certFile := s.file(name+".key"), s.file(name+".crt")
	key, err := readKey(keyFile)
	own := ondisk.Exists(certFile) // the user's own CA: one that is created here has its key first
	switch {
	case errors.Is(err, fs.ErrNotExist) && own:
		if err := s.write(keyFile, []byte(externalKeyText), 0o600); err != nil {
			return nil, err
		}
		changes = append(changes, Change{keyFile, "the key is kept elsewhere"})
	case errors.Is(err, fs.ErrNotExist):
		if key, err = s.createKey(keyFile); err != nil {
			return nil, err
		}
		changes = append(changes, Change{keyFile, "missing"})
	case err != nil && !errors.Is(err, errExternalKey):
		return nil, broken(keyFile, err)
	}
	if err := tighten(keyFile, 0o600); err != nil {
		return changes, err
	}
	if ok, err := exists(certFile); err != nil {
		return changes, err
	} else if !ok {
		der, err := s.selfSign(key, commonName)
		if err != nil {
			return changes, fmt.Errorf("sign %s: %w", certFile, err)
		}
		if err := s.write(certFile, encodeCert(der), 0o644); err != nil {
			return changes, err
		}
		changes = append(changes, Change{certFile, "missing"})
	}
	_, err = s.authority(name)
	return changes, err
}

func (s *Store) completeServiceAccounts() ([]Change, error) {
	var changes []Change
	keyFile, pubFile := s.file(saKey), s.file(saPub)
	key, err := readKey(keyFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if key, err = s.createKey(keyFile); err != nil {
			return nil, err
		}
		changes = append(changes, Change{keyFile, "missing"})
	case err != nil:
		return nil, broken(keyFile, err)
	}
	if err := tighten(keyFile, 0o600); err != nil {
		return changes, err
	}
	want, err := encodePublic(key)
	if err != nil {
		return changes, err
	}
	have, err := os.ReadFile(pubFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := s.write(pubFile, want, 0o644); err != nil {
			return changes, err
		}
		return append(changes, Change{pubFile, "missing"}), nil
	case err != nil:
		return changes, err
	case !strings.Contains(string(have), string(want)):
		// During a rotation it can contain further keys, but ours must be one of them.
		return changes, broken(pubFile, fmt.Errorf("does not hold the public key of %s", keyFile))
	}
	return changes, nil
}

// broken returns the refusal for a file that exists but cannot be used.
func broken(file string, err error) error {
	if errors.Is(err, errPassphrase) {
		return exitcode.Errorf(exitcode.Refused, "%s cannot be used: %w, but certificates are signed automatically", file, err).
			WithHint("openssl pkey -in %[1]s -out %[1]s.open && mv %[1]s.open %[1]s", file)
	}
	return exitcode.Errorf(exitcode.Refused, "%s cannot be used: %w", file, err).
		WithHint("copy %s from another master or a backup", file)
}

// authority reads a CA with its key, and checks it.
func (s *Store) authority(name string) (*authority, error) {
	keyFile, certFile := s.file(name+".key"), s.file(name+".crt")
	certs, err := readCerts(certFile)
	if err != nil {
		return nil, broken(certFile, err)
	}
	key, err := readKey(keyFile)
	if err != nil && !errors.Is(err, errExternalKey) {
		return nil, broken(keyFile, err)
	}
	cert, err := signer(certs, key)
	if err != nil {
		return nil, broken(certFile, err)
	}
	switch now := s.now(); {
	case now.Before(cert.NotBefore):
		return nil, exitcode.Errorf(exitcode.Failed, "%s is only valid from %s, but this machine's clock says %s",
			certFile, cert.NotBefore.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339)).
			WithHint("set the clock: timedatectl")
	case now.After(cert.NotAfter):
		return nil, exitcode.Errorf(exitcode.Refused, "%s cannot be used: it expired on %s", certFile, cert.NotAfter.UTC().Format(time.RFC3339)).
			WithHint("check the clock; if it is right, run hactl cert renew-ca on every master")
	}
	return &authority{cert: cert, key: key}, nil
}

// signer returns the CA certificate for key, since the file has several during a rotation. If the
// key is kept elsewhere (nil), it is the first one.
func signer(certs []*x509.Certificate, key crypto.Signer) (*x509.Certificate, error) {
	for _, c := range certs {
		if key != nil && !matchesKey(c, key) {
			continue
		}
		if !c.IsCA || !c.BasicConstraintsValid {
			return nil, errors.New("is not a CA's certificate")
		}
		return c, nil
	}
	return nil, errors.New("it does not match its private key")
}

// createKey writes a new key to path, and returns it.
func (s *Store) createKey(path string) (crypto.Signer, error) {
	key, text, err := newKeyPEM()
	if err != nil {
		return nil, err
	}
	return key, s.write(path, text, 0o600)
}

func (s *Store) selfSign(key crypto.Signer, commonName string, uris ...*url.URL) ([]byte, error) {
	serial, err := newSerial()
	if err != nil {
		return nil, err
	}
	subject := pkix.Name{CommonName: commonName}
	if s.cluster != "" {
		subject.Organization = []string{s.cluster}
	}
	now := s.now()
	tmpl := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               subject,
		URIs:                  uris,
		NotBefore:             now.Add(-backdate),
		NotAfter:              now.Add(caLifetime),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true, // it only signs leaves
	}
	return x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
}

// newSerial returns 127 random bits, which are unique without a counter that the masters would
// have to share.
func newSerial() (*big.Int, error) {
	n, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, err
	}
	return n.Add(n, big.NewInt(1)), nil
}
