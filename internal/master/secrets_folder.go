package master

import (
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/pki"
)

// SecretsFromDir reads a cluster's shared secrets from a directory like kubeadm's
// /etc/kubernetes/pki. The key that encrypts Secrets is in the file encryption, or, if that is
// empty, in an encryption.yaml in the directory or beside it. Only hactl's clusters always have that
// key and a gossip key. Missing ones are derived from the CA's key, so that every machine with the
// directory gets the same ones.
func SecretsFromDir(dir, encryption string) (rendezvous.Secrets, error) {
	if !ondisk.Exists(filepath.Join(dir, "ca.crt")) && ondisk.Exists(filepath.Join(dir, "pki", "ca.crt")) { // a copy of /etc/kubernetes
		dir = filepath.Join(dir, "pki")
	}
	s := rendezvous.Secrets{}
	for _, name := range pki.SharedFiles() {
		data, err := os.ReadFile(filepath.Join(dir, filepath.FromSlash(name)))
		if errors.Is(err, fs.ErrNotExist) && name == pki.GossipKeyFile {
			continue
		}
		if err != nil {
			return nil, err
		}
		s[inPKI(name)] = data
	}
	derive := func(what string) ([]byte, error) {
		return hkdf.Key(sha256.New, s[inPKI("ca.key")], nil, "hactl "+what+" of a cluster that had none", sha256.Size)
	}
	if s[inPKI(pki.GossipKeyFile)] == nil {
		key, err := derive("gossip key")
		if err != nil {
			return nil, err
		}
		s[inPKI(pki.GossipKeyFile)] = pki.GossipKeyOf(key)
	}
	data, err := readEncryption(dir, encryption)
	if errors.Is(err, fs.ErrNotExist) {
		var key []byte
		if key, err = derive("encryption key"); err == nil { // not key1, which Secrets of hactl's clusters are encrypted with
			data = kube.EncryptionOf("key0", key, true)
		}
	}
	if err != nil {
		return nil, err
	}
	s[encryptionFile] = data
	return s, checkSecrets(s)
}

// readEncryption reads the EncryptionFile of the cluster whose keys are in directory.
func readEncryption(dir, file string) ([]byte, error) {
	if file != "" {
		data, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) {
			err = errors.New(err.Error()) // one that was named is not optional
		}
		return data, err
	}
	name := filepath.Base(encryptionFile)
	data, err := os.ReadFile(filepath.Join(dir, name)) // as MoveSecretsAside leaves it
	if errors.Is(err, fs.ErrNotExist) {
		data, err = os.ReadFile(filepath.Join(dir, "..", name))
	}
	return data, err
}
