package testrestore

import (
	"errors"
	"strings"

	"github.com/hactl/hactl/internal/master"
)

// ErrKMS is returned by Decrypt for a value whose key is in a KMS.
var ErrKMS = errors.New("encrypted by a KMS, which only an API server can ask")

// Decrypter reads etcd's values with the keys of a cluster, for those who need objects and no API server.
type Decrypter struct {
	Prefix string // of the API servers' keys, with a slash at the end
	keys   *keyring
}

// NewDecrypter takes the files of a backup, and the version of Kubernetes in its manifest.
func NewDecrypter(files master.Archived, writtenBy string) (*Decrypter, error) {
	cluster, err := master.ConfigIn(files, writtenBy)
	if err != nil {
		return nil, err
	}
	keys, err := keyringOf(Config{Cluster: cluster, Secrets: master.SecretsIn(files), Files: files})
	if err != nil {
		return nil, err
	}
	return &Decrypter{newContents(cluster).prefix, keys}, nil
}

// Decrypt returns the object that is stored at a key.
func (d *Decrypter) Decrypt(key string, value []byte) ([]byte, error) {
	object, err := d.keys.open(strings.TrimPrefix(key, d.Prefix), []byte(key), value)
	if err == nil && object == nil {
		return nil, ErrKMS
	}
	return object, err
}
