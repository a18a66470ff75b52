package egress

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/pki"
)

// How Kubernetes names nodes in their certificates.
const (
	nodesGroup = "system:nodes"
	nodePrefix = "system:node:"
)

// apiServerName is the common name of an API server's serving certificate. Kubernetes' signers do not
// give it to nodes, whatever host names they ask for.
const apiServerName = "kube-apiserver"

// nodeOf returns the node that a client certificate is for.
func nodeOf(subject pkix.Name) (name string, ok bool) {
	name, ok = strings.CutPrefix(subject.CommonName, nodePrefix)
	return name, ok && slices.Contains(subject.Organization, nodesGroup)
}

// isMaster reports whether a serving certificate is an API server's.
func isMaster(subject pkix.Name) bool { return subject.CommonName == apiServerName }

// trusted reports whether one of the chains that a handshake has verified is still valid.
func trusted(chains [][]*x509.Certificate, cas []*x509.Certificate, now time.Time) bool {
	return slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool {
		return now.Before(chain[0].NotAfter) && slices.ContainsFunc(cas, chain[len(chain)-1].Equal)
	})
}

// restrict makes c accept only one protocol, and only peers whose certificates pass check.
func restrict(c *tls.Config, protocol string, check func(*x509.Certificate) error) *tls.Config {
	c.MinVersion, c.NextProtos = tls.VersionTLS13, []string{protocol}
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if s.NegotiatedProtocol != protocol {
			return fmt.Errorf("the other side does not speak %s", protocol)
		}
		return check(s.PeerCertificates[0])
	}
	return c
}

func checkNode(c *x509.Certificate) error {
	if _, ok := nodeOf(c.Subject); !ok {
		return fmt.Errorf("%s is not a node", c.Subject)
	}
	return nil
}

func checkMaster(c *x509.Certificate) error {
	if !isMaster(c.Subject) {
		return fmt.Errorf("%s is not a master", c.Subject)
	}
	return nil
}

// serverTLS accepts nodes' tunnels and other masters' requests. It follows its files.
func serverTLS(f pki.Files) (*tls.Config, error) {
	mutual, err := pki.ServerTLS(f)
	if err != nil {
		return nil, err
	}
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := mutual.GetConfigForClient(hello)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(hello.SupportedProtos, peerProtocol) {
			return restrict(c, protocol, checkNode), nil
		}
		// A master shows its serving certificate, which crypto/tls would not accept from a client. Users
		// can get client certificates with any name.
		c.ClientAuth = tls.RequireAnyClientCert
		return restrict(c, peerProtocol, func(cert *x509.Certificate) error {
			_, err := cert.Verify(x509.VerifyOptions{Roots: c.ClientCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
			return errors.Join(err, checkMaster(cert))
		}), nil
	}}, nil
}

// clientTLS accepts masters.
func clientTLS(f pki.Files, protocol string) (*tls.Config, error) {
	f.ServerName = pki.APIServerName
	c, err := pki.ClientTLS(f)
	if err != nil {
		return nil, err
	}
	return restrict(c, protocol, checkMaster), nil
}
