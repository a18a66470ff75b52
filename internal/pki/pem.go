package pki

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"

	"github.com/hactl/hactl/internal/base/lenient"
)

// PEM block types.
const (
	blockCert   = "CERTIFICATE"
	blockKey    = "PRIVATE KEY" // PKCS #8
	blockPublic = "PUBLIC KEY"  // PKIX
)

// newKey creates an ECDSA P-256 key: it is as strong as RSA 3072, a handshake costs a server a
// tenth of RSA 2048's, every TLS and JWT library supports it (unlike Ed25519), and Kubernetes
// uses it to sign tokens with ES256.
func newKey() (*ecdsa.PrivateKey, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

// newKeyPEM returns a new key and its encoding.
func newKeyPEM() (crypto.Signer, []byte, error) {
	key, err := newKey()
	if err != nil {
		return nil, nil, err
	}
	text, err := encodeKey(key)
	return key, text, err
}

func encodeKey(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: blockKey, Bytes: der}), nil
}

func encodePublic(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: blockPublic, Bytes: der}), nil
}

func encodeCert(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: blockCert, Bytes: der})
}

// parseCerts parses all certificates of a PEM text. There must be at least one.
func parseCerts(data []byte) ([]*x509.Certificate, error) {
	var certs []*x509.Certificate
	for b, rest := pem.Decode(data); b != nil; b, rest = pem.Decode(rest) {
		if b.Type != blockCert {
			continue
		}
		c, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return nil, err
		}
		certs = append(certs, c)
	}
	if len(certs) == 0 {
		return nil, NoPEM("certificate", data)
	}
	return certs, nil
}

// NoPEM returns the error for data that lacks a PEM block of some kind, with the likely cause.
// Kubernetes reads the same files, so it would not help if hactl were more lenient.
func NoPEM(kind string, data []byte) error {
	lacks := errors.New("it contains no PEM " + kind)
	block, _ := pem.Decode(data)
	switch encoding := lenient.CheckEncoding(data); {
	case block != nil:
		return fmt.Errorf("%w, but a block of type %q", lacks, block.Type)
	case bytes.HasPrefix(data, []byte{0x30, 0x82}), bytes.HasPrefix(data, []byte{0x30, 0x81}):
		return fmt.Errorf("%w: it looks like DER or PKCS #12; convert it with openssl", lacks)
	case bytes.Contains(data, []byte("-----BEGIN ")) && encoding == nil:
		return fmt.Errorf("%w: it was cut short, or its lines were indented or joined", lacks)
	case encoding != nil:
		return fmt.Errorf("%w: %w", lacks, encoding)
	}
	return lacks
}

// errPassphrase is wrapped if a key has a passphrase, which nobody can type because certificates
// are signed automatically.
var errPassphrase = errors.New("the key has a passphrase")

// parseKey parses the first private key in a PEM text. It accepts PKCS #8, SEC 1 and PKCS #1,
// since users may bring their own CA.
func parseKey(data []byte) (crypto.Signer, error) {
	if string(data) == externalKeyText {
		return nil, errExternalKey
	}
	for b, rest := pem.Decode(data); b != nil; b, rest = pem.Decode(rest) {
		if b.Type == "ENCRYPTED PRIVATE KEY" || b.Headers["DEK-Info"] != "" {
			return nil, errPassphrase
		}
		var key any
		var err error
		switch b.Type {
		case blockKey:
			key, err = x509.ParsePKCS8PrivateKey(b.Bytes)
		case "EC PRIVATE KEY":
			key, err = x509.ParseECPrivateKey(b.Bytes)
		case "RSA PRIVATE KEY":
			key, err = x509.ParsePKCS1PrivateKey(b.Bytes)
		default:
			continue // EC PARAMETERS, for example
		}
		if err != nil {
			return nil, err
		}
		signer, ok := key.(crypto.Signer)
		if !ok {
			return nil, fmt.Errorf("a key of type %T cannot sign", key)
		}
		return signer, nil
	}
	return nil, NoPEM("private key", data)
}

func readCerts(path string) ([]*x509.Certificate, error) { return readPEM(path, parseCerts) }

func readKey(path string) (crypto.Signer, error) { return readPEM(path, parseKey) }

func readPEM[T any](path string, parse func([]byte) (T, error)) (value T, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return value, err
	}
	if value, err = parse(data); err != nil {
		return value, fmt.Errorf("%s: %w", path, err)
	}
	return value, nil
}

func certPool(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}

// matchesKey reports whether cert belongs to key.
func matchesKey(cert *x509.Certificate, key crypto.Signer) bool {
	pub, ok := cert.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	return ok && pub.Equal(key.Public())
}
