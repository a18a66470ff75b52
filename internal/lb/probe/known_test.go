package probe

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/lb/pool"
)

// The API servers of k3s and Talos refuse anonymous requests. The checks can use a certificate
// or a token, and otherwise the result says what to do.
func TestServersThatWantToKnowWhoAsks(t *testing.T) {
	closed := func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") == "Bearer good" || len(r.TLS.PeerCertificates) > 0:
		case r.Header.Get("Authorization") == "Bearer known":
			w.WriteHeader(http.StatusForbidden)
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	}
	s, cfg := tlsServer(t, closed, func(s *httptest.Server) { s.TLS = &tls.Config{ClientAuth: tls.RequestClientCert} })
	token := func(s string) func() string { return func() string { return s } }
	for name, tc := range map[string]struct {
		certificate func() *tls.Certificate
		token       func() string
		answer      pool.Answer
		why         string
	}{
		"nothing shown":   {nil, nil, pool.NotReady, "says 401: it requires authentication: --check-cert-file"},
		"certificate":     {func() *tls.Certificate { return &s.TLS.Certificates[0] }, nil, pool.OK, "says 200"},
		"token":           {nil, token("good"), pool.OK, "says 200"},
		"unknown token":   {nil, token("old"), pool.NotReady, "says 401: it rejected the health check's credentials"},
		"token may not":   {nil, token("known"), pool.NotReady, "may not request /readyz"},
		"no certificates": {func() *tls.Certificate { return &tls.Certificate{} }, nil, pool.NotReady, "says 401"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg.Certificate, cfg.Token = tc.certificate, tc.token
			check, closeCheck := HTTPS(cfg)
			if r := ask(t, check, closeCheck); r.Answer != tc.answer || !strings.Contains(r.Why, tc.why) {
				t.Errorf("got %v %q, want %v %q", r.Answer, r.Why, tc.answer, tc.why)
			}
		})
	}
}
