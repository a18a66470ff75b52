package pki

import (
	"crypto/rand"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/exitcode"
)

// GossipKeyFile is the key for the masters' gossip, below Config.Dir.
const GossipKeyFile = "hactl/gossip.key"

// RecoveryKeyFile is the key that opens the cluster's backups, below Config.Dir. All masters have
// the same one, from etcd.
const RecoveryKeyFile = "hactl/recovery.key"

const (
	blockGossip = "HACTL GOSSIP KEY"
	gossipBytes = 32
)

// The PEM header of a GossipKeyFile that marks a cluster whose security settings are strict by default. It is in this
// file so that it reaches every master and backup with the keys, also through releases that do not know it.
const headerDefaults, defaultsStrict = "Defaults", "strict"

// StrictByDefault reports whether the keys in dir are those of a cluster that began with strict security settings. It is
// also true if there are no keys yet, or they cannot be read.
func StrictByDefault(dir string) bool {
	text, err := os.ReadFile(filepath.Join(dir, GossipKeyFile))
	if errors.Is(err, fs.ErrNotExist) {
		_, err = os.Stat(filepath.Join(dir, "ca.crt")) // kubeadm's masters have it
		return errors.Is(err, fs.ErrNotExist)
	}
	b, _ := pem.Decode(text)
	return b == nil || b.Headers[headerDefaults] == defaultsStrict
}

// NewGossipKey returns the GossipKeyFile of a new cluster: 32 random bytes in PEM.
func NewGossipKey() []byte {
	key := make([]byte, gossipBytes)
	_, _ = rand.Read(key) // it never fails: without randomness the program exits
	return pem.EncodeToMemory(&pem.Block{Type: blockGossip, Headers: map[string]string{headerDefaults: defaultsStrict}, Bytes: key})
}

// GossipKeyOf returns the content of a GossipKeyFile with the given 32 bytes, for a cluster that exists already.
func GossipKeyOf(key []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: blockGossip, Bytes: key})
}

// ParseGossipKey parses a GossipKeyFile. Its errors do not contain the key.
func ParseGossipKey(text []byte) ([]byte, error) {
	b, _ := pem.Decode(text)
	if b == nil || b.Type != blockGossip || len(b.Bytes) != gossipBytes {
		return nil, fmt.Errorf("it contains no %s of %d bytes in PEM", blockGossip, gossipBytes)
	}
	return b.Bytes, nil
}

// EnsureGossipKey creates the key if there is none, and otherwise checks it. Like EnsureCAs, it
// may only be called if no other master can have created one.
func (s *Store) EnsureGossipKey() (created bool, err error) {
	unlock, err := s.lock()
	if err != nil {
		return false, err
	}
	defer unlock()
	_, err = s.ReadGossipKey()
	if !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return true, s.write(s.file(GossipKeyFile), NewGossipKey(), 0o600)
}

// ReadGossipKey returns the 32 bytes of the key, followed by those of any others (Keyring.Joined).
func (s *Store) ReadGossipKey() ([]byte, error) {
	ring, err := s.ReadKeyring()
	return ring.Joined(), err
}

// ReadKeyring reads the GossipKeyFile. It returns fs.ErrNotExist, wrapped, if there is none.
func (s *Store) ReadKeyring() (Keyring, error) {
	path := s.file(GossipKeyFile)
	text, err := os.ReadFile(path)
	if err != nil {
		return Keyring{}, exitcode.Errorf(exitcode.Failed, "read the gossip's key: %w", err).
			WithHint("copy %s from another master", path)
	}
	ring, err := ParseKeyring(text)
	if err != nil {
		return Keyring{}, exitcode.Errorf(exitcode.Failed, "read the gossip's key: %s: %w", path, err).
			WithHint("copy it from another master")
	}
	return ring, nil
}
