package kube

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/config/layout"
)

// EncryptionFile has the key with which Secrets are encrypted in etcd. It is the same on all
// masters; without it, the Secrets cannot be read.
func EncryptionFile(l layout.Layout) string { return host{Layout: l}.file(layout.EncryptionName) }

// NewEncryption returns the content of an EncryptionFile with a new key.
//
// The provider is secretbox (XSalsa20 and Poly1305): its 24-byte nonces can be random for any
// number of writes, while aesgcm's key must be changed every 200,000 writes, and it detects
// tampering, which aescbc does not. KMS would be better still, but needs a service that hactl
// does not include.
//
// There is no identity provider: hactl's clusters encrypt from their first write on, so a Secret
// in plain text can only have been planted, and is rejected.
func NewEncryption() ([]byte, error) {
	return EncryptionOf("key1", newKey(), false), nil
}

func newKey() []byte {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // it returns no error
	return key
}

const encryptionHead = `# The encryption key for Secrets in etcd; made by hactl, the same on every master.
# Whoever loses it loses the Secrets: keep a copy apart from etcd's backups.
`

// EncryptionOf returns the content of an EncryptionFile with the given key of 32 bytes and its
// name. API servers find the key of a Secret by that name, so other keys need other names. With
// plain, they can also read Secrets that were written in plain text.
func EncryptionOf(name string, key []byte, plain bool) []byte {
	identity := ""
	if plain {
		identity = "      - identity: {} # until all have been rewritten: hactl secrets rotate\n"
	}
	return fmt.Appendf(nil, encryptionHead+`apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers:
      - secretbox:
          keys:
            - {name: %s, secret: %s}
%s`, name, base64.StdEncoding.EncodeToString(key), identity)
}

// EnsureEncryption creates the EncryptionFile on the first master of a new cluster, or keeps the
// existing one. It must not be called if another master may have one already: then that has to be
// copied.
func EnsureEncryption(l layout.Layout) (created bool, err error) {
	path := EncryptionFile(l)
	switch _, err := os.Stat(path); {
	case err == nil:
		return false, nil
	case !errors.Is(err, fs.ErrNotExist):
		return false, fmt.Errorf("look for the encryption key: %w", err)
	}
	data, err := NewEncryption()
	if err != nil {
		return false, err
	}
	return true, atomicfile.MkdirWrite(path, data, 0o600, 0o755)
}
