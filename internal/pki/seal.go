package pki

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// ErrSealed is returned, wrapped, by Sealer.Open for values that were encrypted with another key
// or for another purpose, or are damaged.
var ErrSealed = errors.New("it cannot be decrypted with this master's gossip key")

// Sealer encrypts the masters' secrets in etcd, so that access to etcd or a snapshot is not
// enough to read them: its key is derived from the gossip key, which is only on the masters'
// disks.
type Sealer struct {
	gcms  []cipher.AEAD
	place []byte
}

// sealed is the value in etcd, as JSON.
type sealed struct {
	Version int    `json:"v"`
	Nonce   []byte `json:"nonce"`
	Text    []byte `json:"text"`
}

const sealVersion = 1

// NewSealer returns the Sealer for one purpose. place is the key of its value in etcd. gossipKey may be
// several keys (Keyring.Joined): the first encrypts, and each decrypts.
func NewSealer(gossipKey []byte, purpose, place string) (*Sealer, error) {
	if len(gossipKey) == 0 || len(gossipKey)%gossipBytes != 0 {
		return nil, fmt.Errorf("seal: the gossip key has %d bytes, want %d", len(gossipKey), gossipBytes)
	}
	s := &Sealer{place: []byte(place)}
	for secret := range slices.Chunk(gossipKey, gossipBytes) {
		key, err := hkdf.Key(sha256.New, secret, []byte("hactl gossip key v1"), purpose, 32)
		if err != nil {
			return nil, err
		}
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		gcm, err := cipher.NewGCM(block)
		if err != nil {
			return nil, err
		}
		s.gcms = append(s.gcms, gcm)
	}
	return s, nil
}

// Seal encrypts text for etcd.
func (s *Sealer) Seal(text []byte) ([]byte, error) {
	nonce := make([]byte, s.gcms[0].NonceSize())
	_, _ = rand.Read(nonce) // it never fails
	return json.Marshal(sealed{sealVersion, nonce, s.gcms[0].Seal(nil, nonce, text, s.place)})
}

// Open decrypts what Seal returned. Its errors do not contain the text.
func (s *Sealer) Open(value []byte) ([]byte, error) {
	var v sealed
	if err := json.Unmarshal(value, &v); err != nil {
		return nil, fmt.Errorf("%w: it is damaged", ErrSealed)
	}
	if v.Version != sealVersion {
		return nil, fmt.Errorf("%w: it has version %d, but this hactl supports %d", ErrSealed, v.Version, sealVersion)
	}
	if len(v.Nonce) != s.gcms[0].NonceSize() {
		return nil, fmt.Errorf("%w: it is damaged", ErrSealed)
	}
	for _, gcm := range s.gcms {
		if text, err := gcm.Open(nil, v.Nonce, v.Text, s.place); err == nil {
			return text, nil
		}
	}
	return nil, ErrSealed
}
