package testrestore

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/nacl/secretbox"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/master"
)

// keyring decrypts etcd's values as an API server does with an EncryptionConfiguration
// (k8s.io/apiserver/pkg/storage/value/encrypt). So a wrong key is found on a machine without
// kube-apiserver, too, and with the object's name.
type keyring struct {
	secrets []provider // those for Secrets; none: they are not encrypted
	all     []provider // for other resources, whose names cannot be told from their keys in etcd
}

// provider is one key. It reads the values that begin with prefix.
type provider struct {
	kind, prefix string
	key          []byte
}

const encrypted = "k8s:enc:"

// How objects begin in etcd, unless they are JSON.
const (
	protobufMagic = "k8s\x00"
	cborMagic     = "\xd9\xd9\xf7"
)

// The reasons why a value cannot be read.
var (
	errPlain    = errors.New("stored in plain text, and the encryption file has no identity provider")
	errNoKey    = errors.New("encrypted with a key that the encryption file lacks")
	errWrongKey = errors.New("encrypted with another key than the one of that name in the encryption file")
)

// parseKeyring reads an EncryptionConfiguration; nil: there is none.
func parseKeyring(text []byte) (*keyring, error) {
	var file struct {
		Resources []struct {
			Resources []string
			Providers []map[string]providerConfig
		}
	}
	malformed := yaml.Unmarshal(text, &file) != nil // the error may quote a key
	if empty := text != nil && len(file.Resources) == 0; malformed || empty {
		return nil, errors.New("it is no EncryptionConfiguration with resources")
	}
	k, by := &keyring{}, map[string][]provider{}
	for _, r := range file.Resources {
		for _, entry := range r.Providers {
			for kind, settings := range entry {
				providers, err := settings.providers(kind)
				if err != nil {
					return nil, err
				}
				k.all = append(k.all, providers...)
				for _, resource := range r.Resources {
					by[resource] = append(by[resource], providers...)
				}
			}
		}
	}
	for _, resource := range []string{"*.*", "*.", "secrets.", "secrets"} { // the most specific one counts
		if by[resource] != nil {
			k.secrets = by[resource]
		}
	}
	return k, nil
}

type providerConfig struct {
	Name string // of a KMS plugin
	Keys []struct{ Name, Secret string }
}

func (c providerConfig) providers(kind string) (all []provider, err error) {
	switch kind {
	case "identity":
		return []provider{{kind: kind}}, nil
	case "kms":
		return []provider{{kind: kind, prefix: encrypted + "kms:v1:" + c.Name + ":"}, {kind: kind, prefix: encrypted + "kms:v2:" + c.Name + ":"}}, nil
	}
	for _, k := range c.Keys {
		key, err := base64.StdEncoding.DecodeString(k.Secret)
		if err != nil {
			return nil, fmt.Errorf("the secret of key %q is not base64", k.Name)
		}
		all = append(all, provider{kind, encrypted + kind + ":v1:" + k.Name + ":", key})
	}
	return all, nil
}

// open returns the object stored at key, whose name is the part after etcd's prefix. It returns
// nothing if only a KMS plugin can decrypt it.
func (k *keyring) open(name string, key, value []byte) ([]byte, error) {
	providers, secret := k.all, strings.HasPrefix(name, "secrets/")
	if secret {
		providers = k.secrets
	}
	if !bytes.HasPrefix(value, []byte(encrypted)) {
		if secret && providers != nil && !slices.ContainsFunc(providers, func(p provider) bool { return p.kind == "identity" }) {
			return nil, errPlain
		}
		return value, nil
	}
	why := errNoKey
	for _, p := range providers {
		data, ok := bytes.CutPrefix(value, []byte(p.prefix))
		if !ok || p.kind == "identity" {
			continue
		}
		if object, ok := p.decrypt(key, data); ok {
			return object, nil
		}
		why = errWrongKey
	}
	words := bytes.SplitN(value[len(encrypted):], []byte(":"), 4) // KIND:VERSION:NAME:DATA
	return nil, fmt.Errorf("%w (%.80q)", why, bytes.Join(words[:len(words)-1], []byte(":")))
}

func (p provider) decrypt(key, data []byte) ([]byte, bool) {
	const nonce = 24 // secretbox's
	switch p.kind {
	case "secretbox":
		if len(p.key) != 32 || len(data) < nonce {
			return nil, false
		}
		return secretbox.Open(nil, data[nonce:], (*[nonce]byte)(data), (*[32]byte)(p.key))
	case "aesgcm", "aescbc":
		block, err := aes.NewCipher(p.key)
		if err != nil {
			return nil, false
		}
		if p.kind == "aescbc" {
			return decryptCBC(block, data)
		}
		gcm, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return nil, false
		}
		object, err := gcm.Open(nil, nil, data, key)
		return object, err == nil
	}
	return nil, true // only the API server can tell
}

// decryptCBC also checks that the result begins like an object: CBC has no checksum, and one in 256
// wrong keys gives a valid padding.
func decryptCBC(block cipher.Block, data []byte) ([]byte, bool) {
	if len(data) < 2*aes.BlockSize || len(data)%aes.BlockSize != 0 {
		return nil, false
	}
	padded := make([]byte, len(data)-aes.BlockSize)
	cipher.NewCBCDecrypter(block, data[:aes.BlockSize]).CryptBlocks(padded, data[aes.BlockSize:])
	last := padded[len(padded)-1:]
	object, ok := bytes.CutSuffix(padded, bytes.Repeat(last, int(last[0])))
	beginsWith := func(magic string) bool { return bytes.HasPrefix(object, []byte(magic)) }
	return object, ok && last[0] > 0 && slices.ContainsFunc([]string{protobufMagic, `{"`, cborMagic}, beginsWith)
}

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
