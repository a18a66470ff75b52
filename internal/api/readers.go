package api

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"slices"

	"github.com/hactl/hactl/internal/pki"
)

// withReaders also lets clients of the readers' CA through the handshake, and records for each
// connection which CA signed its certificate: whoever may approve signing requests can get any
// name from the readers' CA, even a master's.
func withReaders(conf *tls.Config, readersCA func() []*x509.Certificate) *tls.Config {
	conf = conf.Clone()
	each := conf.GetConfigForClient
	conf.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := each(hello)
		if err != nil {
			return nil, err
		}
		masters := c.ClientCAs
		c.ClientCAs = masters.Clone()
		for _, ca := range readersCA() {
			c.ClientCAs.AddCert(ca)
		}
		counted, known := hello.Conn.(*countedConn)
		if !known {
			return nil, fmt.Errorf("api: not a connection of this listener: %T", hello.Conn)
		}
		verify := c.VerifyConnection
		c.VerifyConnection = func(cs tls.ConnectionState) error {
			counted.reader = !signedBy(masters, cs.PeerCertificates)
			if counted.reader || verify == nil {
				return nil
			}
			return verify(cs)
		}
		return c, nil
	}
	return conf
}

// signedBy reports whether one of roots signed a client's certificate, the first of certs.
func signedBy(roots *x509.CertPool, certs []*x509.Certificate) bool {
	if len(certs) == 0 {
		return false
	}
	between := x509.NewCertPool()
	for _, c := range certs[1:] {
		between.AddCert(c)
	}
	_, err := certs[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	return err == nil
}

type connKey struct{}

func rememberConn(ctx context.Context, conn net.Conn) context.Context {
	if t, secure := conn.(*tls.Conn); secure {
		return context.WithValue(ctx, connKey{}, t.NetConn())
	}
	return ctx
}

// admitted lets masters use everything, and readers what is shown. Any certificate of the
// masters' CA is enough for the generation and the history: etcd members ask for them, have no other
// certificate, and could read more in etcd.
func (s *Server) admitted(w http.ResponseWriter, r *http.Request) {
	counted, known := r.Context().Value(connKey{}).(*countedConn)
	if !known || r.TLS == nil || len(r.TLS.VerifiedChains) == 0 || len(r.TLS.PeerCertificates) == 0 {
		writeError(w, http.StatusUnauthorized, "a client certificate is required")
		return
	}
	subject := r.TLS.PeerCertificates[0].Subject
	may, want := s.mux, Organization
	if counted.reader {
		may, want = s.shown, pki.OrgReaders
		s.met.readerEnds.WithLabelValues(subject.CommonName).Set(float64(r.TLS.PeerCertificates[0].NotAfter.Unix()))
	}
	forMembers := r.URL.Path == PathGeneration || r.URL.Path == PathHistory
	exempt := forMembers && !counted.reader
	if !slices.Contains(subject.Organization, want) && !exempt {
		s.cfg.Logger.Warn("API: client refused", "subject", subject.String(), "remote", r.RemoteAddr)
		writeError(w, http.StatusForbidden, fmt.Sprintf("the client certificate of %q does not name the organization %s", subject.CommonName, want))
		return
	}
	may.ServeHTTP(w, r)
}
