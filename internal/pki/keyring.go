package pki

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/hpke"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"slices"
)

const blockRetired = "HACTL RETIRED GOSSIP KEY"

// Keyring is the content of a GossipKeyFile, which has one key until that is rotated.
type Keyring struct {
	// Active are the keys that gossip accepts. The first encrypts gossip and records in etcd; older
	// releases read only that one.
	Active [][]byte
	// Retired keys only decrypt old records, and show that a backup is of this cluster.
	Retired [][]byte

	headers map[string]string // of the first block; they describe the cluster, not the key
}

// ParseKeyring parses a GossipKeyFile. Its errors do not contain a key.
func ParseKeyring(text []byte) (k Keyring, err error) {
	if _, err := ParseGossipKey(text); err != nil {
		return k, err
	}
	for b, rest := pem.Decode(text); b != nil; b, rest = pem.Decode(rest) {
		if k.Active == nil {
			k.headers = b.Headers
		}
		switch {
		case len(b.Bytes) != gossipBytes:
		case b.Type == blockGossip:
			k.Active = append(k.Active, b.Bytes)
		case b.Type == blockRetired:
			k.Retired = append(k.Retired, b.Bytes)
		}
	}
	return k, nil
}

// Marshal returns the content of a GossipKeyFile.
func (k Keyring) Marshal() []byte {
	text := pem.EncodeToMemory(&pem.Block{Type: blockGossip, Headers: k.headers, Bytes: k.Active[0]})
	for _, key := range k.Active[1:] {
		text = append(text, GossipKeyOf(key)...)
	}
	for _, key := range k.Retired {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: blockRetired, Bytes: key})...)
	}
	return text
}

// Joined returns all keys, one after the other, for NewSealer.
func (k Keyring) Joined() []byte { return bytes.Join(slices.Concat(k.Active, k.Retired), nil) }

// KeyID identifies a key without revealing it.
func KeyID(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:16])
}

// Has reports whether the key with this KeyID is active or retired.
func (k Keyring) Has(id string) bool {
	return slices.ContainsFunc(slices.Concat(k.Active, k.Retired), func(key []byte) bool { return KeyID(key) == id })
}

// Shares reports whether k and other have a key in common.
func (k Keyring) Shares(other Keyring) bool {
	return slices.ContainsFunc(slices.Concat(k.Active, k.Retired), func(key []byte) bool { return other.Has(KeyID(key)) })
}

// Using returns k with the active key id in the first place. With alone, all others are retired.
// A retired key is never used again.
func (k Keyring) Using(id string, alone bool) Keyring {
	at := slices.IndexFunc(k.Active, func(key []byte) bool { return KeyID(key) == id })
	if at < 0 {
		return k
	}
	first, others := [][]byte{k.Active[at]}, slices.Concat(k.Active[:at], k.Active[at+1:])
	k.Active = slices.Concat(first, others)
	if alone {
		k.Active, k.Retired = first, slices.Concat(others, k.Retired)
	}
	return k
}

// agentKey is the key of this master's agent. No other master and no backup has it.
const agentKey = "hactl/agent.key"

const handoverInfo = "hactl: new keys for one master"

// SealFor encrypts text with HPKE (RFC 9180) for the master whose agent has this certificate.
func SealFor(agent *x509.Certificate, text []byte) ([]byte, error) {
	public, ok := agent.PublicKey.(*ecdsa.PublicKey)
	if !ok {
		return nil, fmt.Errorf("the agent of %s has no ECDSA key", agent.Subject.CommonName)
	}
	exchange, err := public.ECDH()
	if err != nil {
		return nil, err
	}
	to, err := hpke.NewDHKEMPublicKey(exchange)
	if err != nil {
		return nil, err
	}
	return hpke.Seal(to, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(handoverInfo), text)
}

// OpenOwn decrypts what SealFor has encrypted for this master.
func (s *Store) OpenOwn(sealed []byte) ([]byte, error) {
	key, err := readKey(s.file(agentKey))
	if err != nil {
		return nil, err
	}
	private, ok := key.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("%s is no ECDSA key", s.file(agentKey))
	}
	exchange, err := private.ECDH()
	if err != nil {
		return nil, err
	}
	own, err := hpke.NewDHKEMPrivateKey(exchange)
	if err != nil {
		return nil, err
	}
	return hpke.Open(own, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(handoverInfo), sealed)
}
