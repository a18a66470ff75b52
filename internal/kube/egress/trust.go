package egress

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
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

// restrict makes c accept only this protocol, and of the peers that it has verified only those of a role.
func restrict(c *tls.Config, role string, has func(pkix.Name) bool) *tls.Config {
	c.MinVersion, c.NextProtos = tls.VersionTLS13, []string{protocol}
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if subject := s.PeerCertificates[0].Subject; !has(subject) || s.NegotiatedProtocol != protocol {
			return fmt.Errorf("%s is not a %s with a tunnel's protocol", subject, role)
		}
		return nil
	}
	return c
}

// masterTLS accepts nodes. It follows its files.
func masterTLS(f pki.Files) (*tls.Config, error) {
	mutual, err := pki.ServerTLS(f)
	if err != nil {
		return nil, err
	}
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := mutual.GetConfigForClient(hello)
		if err != nil {
			return nil, err
		}
		return restrict(c, "node", func(s pkix.Name) bool { _, ok := nodeOf(s); return ok }), nil
	}}, nil
}

// nodeTLS accepts masters. pair is the file with both the certificate and the key.
func nodeTLS(pair, ca string) (*tls.Config, error) {
	c, err := pki.ClientTLS(pki.Files{Cert: pair, Key: pair, CA: ca, ServerName: pki.APIServerName})
	if err != nil {
		return nil, err
	}
	return restrict(c, "master", isMaster), nil
}
