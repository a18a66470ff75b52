package kube

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
)

// writePlaceholders creates temporary certificates and keys for the questions, below the PKI directory.
// They all use one key that nobody trusts.
func writePlaceholders(l layout.Layout, questions []question) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	var args []string
	for _, q := range questions {
		args = append(args, q.argv...)
	}
	for i, arg := range args {
		_, file, _ := strings.Cut(arg, "=")
		if !strings.HasPrefix(file, l.PKI()+"/") {
			continue
		}
		block := &pem.Block{}
		switch filepath.Ext(file) {
		case ".crt":
			template := &x509.Certificate{
				SerialNumber: big.NewInt(int64(i) + 1), Subject: pkix.Name{CommonName: "placeholder"}, // no two may be equal
				NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
				IsCA: true, BasicConstraintsValid: true,
			}
			block.Type = "CERTIFICATE"
			block.Bytes, err = x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		case ".key":
			block.Type = "PRIVATE KEY"
			block.Bytes, err = x509.MarshalPKCS8PrivateKey(key)
		case ".pub":
			block.Type = "PUBLIC KEY"
			block.Bytes, err = x509.MarshalPKIXPublicKey(key.Public())
		default:
			err = fmt.Errorf("there is no temporary file for %s", file)
		}
		if err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
			return err
		}
	}
	return nil
}
