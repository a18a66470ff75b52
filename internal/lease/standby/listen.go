package standby

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"time"

	"github.com/hactl/hactl/internal/pki"
)

// listen opens the proxy's port on the loopback address, and returns the only kubeconfig that it accepts.
// Both sides use one new certificate, whose key is never on disk. The port speaks HTTP/1.1 only: see forward.
func listen() (net.Listener, pki.Kubeconfig, error) {
	k := pki.Kubeconfig{Cluster: "podmaster", User: "standby"}
	var err error
	if k.Cert, k.Key, err = selfSigned(); err != nil {
		return nil, k, err
	}
	k.CA = k.Cert
	conf, err := k.TLS()
	if err != nil {
		return nil, k, err
	}
	conf.ClientCAs, conf.ClientAuth = conf.RootCAs, tls.RequireAndVerifyClientCert
	l, err := tls.Listen("tcp", "127.0.0.1:0", conf)
	if err != nil {
		return nil, k, err
	}
	k.Server = "https://" + l.Addr().String()
	return l, k, nil
}

// selfSigned returns a certificate for the loopback address that is valid whatever the clock says, as PEM.
func selfSigned() (cert, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "standby"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC),
	}
	if cert, err = x509.CreateCertificate(rand.Reader, template, template, private.Public(), private); err != nil {
		return nil, nil, err
	}
	key, err = x509.MarshalPKCS8PrivateKey(private)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), err
}
