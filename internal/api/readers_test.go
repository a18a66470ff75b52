package api

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
)

// visits says who can see what, by the CA and the organization of their certificate.
var visits = []struct {
	name         string
	masters      bool // signed by the masters' CA, not the readers'
	organization string
	node, shown  int // HTTP status code
}{
	{"a master", true, Organization, 200, 200},
	{"a reader", false, pki.OrgReaders, 403, 200},
	{"a reader who calls himself a master", false, Organization, 403, 403},
	{"somebody else of the readers' CA", false, "system:nodes", 403, 403},
	{"a client of etcd that calls itself a reader", true, pki.OrgReaders, 403, 403},
}

// visitFault returns the first visit with a wrong result, or an empty string. The mutants ignore a
// certificate's CA, or its organization.
func visitFault(t *testing.T, noCA, noOrganization bool) string {
	masters, readers := newAuthority(t, "etcd-ca"), newAuthority(t, "kubernetes-ca")
	reg := prometheus.NewRegistry()
	cfg := Config{
		Registerer: reg, Node: node,
		ReaderHandlers: map[string]http.Handler{"GET /shown": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") })},
		ReadersCA:      func() []*x509.Certificate { return []*x509.Certificate{readers.cert} },
	}
	cfg.Listener, cfg.TLS = listen(t), serverConf(t, masters.leaf(t, t.TempDir(), "agent", Organization))
	if noCA {
		cfg.ReadersCA = nil
		each := cfg.TLS.GetConfigForClient
		cfg.TLS.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			c, err := each(hello)
			if err == nil {
				c.ClientCAs = c.ClientCAs.Clone()
				c.ClientCAs.AddCert(readers.cert)
			}
			return c, err
		}
	}
	addr := start(t, cfg)
	for _, v := range visits {
		ca := readers
		if v.masters {
			ca = masters
		}
		if noOrganization {
			v.organization = Organization
		}
		conf := clientConf(t, ca.leaf(t, t.TempDir(), "somebody", v.organization), "m1")
		conf.RootCAs.AddCert(masters.cert)
		c := connect(t, ClientConfig{Address: addr, TLS: conf})
		for path, want := range map[string]int{PathNode: v.node, "/shown": v.shown} {
			if got := codeOf(c.get(t.Context(), path, &struct{}{})); got != want {
				return fmt.Sprintf("%s gets %d of %s, want %d", v.name, got, path, want)
			}
		}
	}
	return ""
}

func codeOf(err error) int {
	var e *Error
	switch {
	case err == nil:
		return http.StatusOK
	case errors.As(err, &e):
		return e.Code
	default:
		return 0
	}
}

func TestReadersSeeWhatIsShown(t *testing.T) {
	if fault := visitFault(t, false, false); fault != "" {
		t.Error(fault)
	}
	if visitFault(t, true, false) == "" || visitFault(t, false, true) == "" {
		t.Error("a server that does not tell visitors apart passes")
	}
}

// Without Config.ReadersCA, the handshake fails for clients with a certificate of that CA.
func TestWithoutReadersTheirCAIsForeign(t *testing.T) {
	masters, readers := newAuthority(t, "etcd-ca"), newAuthority(t, "kubernetes-ca")
	addr := startTLS(t, masters, Config{Node: func(context.Context) (*status.Node, error) { return nil, errors.New("reached") }})
	conf := clientConf(t, readers.leaf(t, t.TempDir(), "prometheus", pki.OrgReaders), "m1")
	conf.RootCAs.AddCert(masters.cert)
	c := connect(t, ClientConfig{Address: addr, TLS: conf})
	if _, err := c.Node(t.Context()); err == nil || codeOf(err) != 0 {
		t.Errorf("Node = %v, want a failed handshake", err)
	}
}
