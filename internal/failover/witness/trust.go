package witness

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
)

// ErrUnexpectedCert is returned, wrapped, if the other side's certificate is not the expected one.
var ErrUnexpectedCert = errors.New("unexpected certificate")

// Trust is a machine's certificate, and the cluster's CA. It follows their files.
type Trust struct {
	cert, key   string
	authorities func() []*x509.Certificate
}

// OfMaster returns the Trust of a master.
func OfMaster(l layout.Layout) (*Trust, error) {
	return newTrust(l, filepath.Join(l.PKI(), "apiserver.crt"), filepath.Join(l.PKI(), "apiserver.key"))
}

// OfNode returns the Trust of a node, whose certificate need not exist yet.
func OfNode(l layout.Layout) (*Trust, error) {
	pair := l.Under("/var/lib/kubelet/pki/kubelet-client-current.pem")
	return newTrust(l, pair, pair)
}

func newTrust(l layout.Layout, cert, key string) (*Trust, error) {
	authorities, err := pki.Authorities(filepath.Join(l.PKI(), "ca.crt"))
	return &Trust{cert, key, authorities}, err
}

func (t *Trust) pair() (*tls.Certificate, error) {
	pair, err := tls.LoadX509KeyPair(t.cert, t.key)
	return &pair, err
}

// nodeOf returns the node whose certificate c is; empty if it is no node's.
func nodeOf(c *x509.Certificate) string {
	if name, ok := strings.CutPrefix(c.Subject.CommonName, "system:node:"); ok && slices.Contains(c.Subject.Organization, "system:nodes") {
		return name
	}
	return ""
}

// verify accepts nodes and masters. Users can get client certificates with any name, so a master's must be a
// serving certificate.
func (t *Trust) verify(s tls.ConnectionState) error {
	leaf, roots, usage := s.PeerCertificates[0], x509.NewCertPool(), x509.ExtKeyUsageAny
	for _, ca := range t.authorities() {
		roots.AddCert(ca)
	}
	if nodeOf(leaf) == "" {
		usage = x509.ExtKeyUsageServerAuth
		if leaf.Subject.CommonName != "kube-apiserver" {
			return fmt.Errorf("%w: %s is neither a node nor a master", ErrUnexpectedCert, leaf.Subject)
		}
	}
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{usage}}); err != nil {
		return fmt.Errorf("%w: %w", ErrUnexpectedCert, err)
	}
	return nil
}

// ClientConfigFor returns the configuration for a connection to a node, or to a master if the name is empty. It shows no
// certificate.
func (t *Trust) ClientConfigFor(node string) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection checks the chain, and the subject instead of a host name
		VerifyConnection: func(s tls.ConnectionState) error {
			if leaf := s.PeerCertificates[0]; nodeOf(leaf) != node {
				return fmt.Errorf("%w: it is that of %s", ErrUnexpectedCert, leaf.Subject)
			}
			return t.verify(s)
		},
	}
}
