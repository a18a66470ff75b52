package api

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

// authority is a CA for tests.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	file string
}

func newAuthority(t *testing.T, name string) *authority {
	t.Helper()
	cert, key := must.CA(t, name)
	a := &authority{cert: cert, key: key, file: filepath.Join(t.TempDir(), name+".crt")}
	writePEM(t, a.file, "CERTIFICATE", cert.Raw)
	return a
}

// leaf signs a certificate for 127.0.0.1 and the name m1, and writes it to dir.
func (a *authority) leaf(t *testing.T, dir, name string, organizations ...string) pki.Files {
	t.Helper()
	key := must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name, Organization: organizations},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
		DNSNames:    []string{"m1"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}, a.cert, key.Public(), a.key)
	must.Do(t, err)
	f := pki.Files{Cert: filepath.Join(dir, name+".crt"), Key: filepath.Join(dir, name+".key"), CA: a.file}
	raw := must.Get(x509.MarshalPKCS8PrivateKey(key))(t)
	writePEM(t, f.Cert, "CERTIFICATE", der)
	writePEM(t, f.Key, "PRIVATE KEY", raw)
	return f
}

func writePEM(t *testing.T, path, kind string, der []byte) {
	t.Helper()
	must.Do(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
}

func serverConf(t *testing.T, f pki.Files) *tls.Config {
	t.Helper()
	return must.Get(serverTLS(f))(t)
}

func clientConf(t *testing.T, f pki.Files, serverName string) *tls.Config {
	t.Helper()
	f.ServerName = serverName
	return must.Get(clientTLS(f))(t)
}
