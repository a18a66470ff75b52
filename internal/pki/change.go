package pki

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// Stages are the contents of a key's files, by their names in Config.Dir, while the key is being
// replaced.
type Stages struct {
	Now   map[string][]byte // before the change
	Trust map[string][]byte // the new key is known, the old one is used
	Issue map[string][]byte // the new key is used, the old one is known
	Alone map[string][]byte // the old key is no longer accepted
}

// ChangeServiceAccounts creates a new key for the tokens of service accounts.
func (s *Store) ChangeServiceAccounts() (Stages, error) {
	set, err := s.ReadCAs()
	if err != nil {
		return Stages{}, err
	}
	made, key, err := newKeyPEM()
	if err != nil {
		return Stages{}, err
	}
	pub, err := encodePublic(made)
	if err != nil {
		return Stages{}, err
	}
	files := func(key []byte, pubs ...[]byte) map[string][]byte {
		return map[string][]byte{saKey: key, saPub: slices.Concat(pubs...)}
	}
	old := set[saPub]
	return Stages{Now: files(set[saKey], old), Trust: files(set[saKey], old, pub), Issue: files(key, old, pub), Alone: files(key, pub)}, nil
}

// ChangeCA creates a new CA for file, which is a name without extension, such as etcd/ca. The
// old CA endorses it: see CheckSuccession.
func (s *Store) ChangeCA(file string) (Stages, error) {
	set, err := s.ReadCAs()
	if err != nil {
		return Stages{}, err
	}
	at := slices.IndexFunc(cas, func(ca struct{ name, commonName string }) bool { return ca.name == file })
	if at < 0 {
		return Stages{}, fmt.Errorf("no CA %s", file)
	}
	retiring, err := parseKey(set[file+".key"])
	if errors.Is(err, errExternalKey) {
		return Stages{}, exitcode.Errorf(exitcode.Refused, "%s: %w", s.file(file+".key"), err).
			WithHint("its owner signs new certificates: hactl cert renew; for the CA's own: hactl cert renew-ca FILE")
	} else if err != nil {
		return Stages{}, broken(s.file(file+".key"), err)
	}
	made, key, err := newKeyPEM()
	if err != nil {
		return Stages{}, err
	}
	endorsement, err := endorse(retiring, made.Public())
	if err != nil {
		return Stages{}, err
	}
	der, err := s.selfSign(made, cas[at].commonName, endorsement)
	if err != nil {
		return Stages{}, err
	}
	files := func(key []byte, certs ...[]byte) map[string][]byte {
		return map[string][]byte{file + ".key": key, file + ".crt": slices.Concat(certs...)}
	}
	oldKey, old, cert := set[file+".key"], set[file+".crt"], encodeCert(der)
	// Trust and Issue have the same certificates, so programs that only read them at their start
	// need no restart in between.
	return Stages{Now: files(oldKey, old), Trust: files(oldKey, old, cert), Issue: files(key, old, cert), Alone: files(key, cert)}, nil
}

// TokenKey returns the id of the key that signs tokens, as it appears in them.
func (s *Store) TokenKey() (string, error) {
	key, err := readKey(s.file(saKey))
	if err != nil {
		return "", err
	}
	der, err := x509.MarshalPKIXPublicKey(key.Public())
	sum := sha256.Sum256(der)
	return base64.RawURLEncoding.EncodeToString(sum[:]), err
}
