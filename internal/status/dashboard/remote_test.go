package dashboard

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// A machine that is not a master shows the page of any agent that answers, or says why none does.
func TestRemote(t *testing.T) {
	var agents []Agent
	var servers []*httptest.Server
	for _, name := range []string{"m1", "m2"} {
		s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Cookie") != "" {
				t.Error("the agent got a cookie")
			}
			_, _ = io.WriteString(w, name+" "+r.URL.String())
		}))
		defer s.Close()
		roots := x509.NewCertPool()
		roots.AddCert(s.Certificate())
		agents = append(agents, Agent{Master: name, Address: s.Listener.Addr().String(), TLS: &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots}})
		servers = append(servers, s)
	}
	page := Remote(agents)
	get := func(host, path string) (int, string) {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
		r.Host = host
		r.Header.Set("Cookie", "a=b")
		w := httptest.NewRecorder()
		page.ServeHTTP(w, r)
		return w.Code, w.Body.String()
	}
	if code, text := get("localhost:9447", "/?span=1h"); code != http.StatusOK || text != "m1 /?span=1h" {
		t.Errorf("%d %q", code, text)
	}
	if code, _ := get("evil.example", "/"); code != http.StatusMisdirectedRequest {
		t.Errorf("another name: %d", code)
	}
	for _, path := range []string{"/metrics/kube-apiserver", "/page.css/../metrics/hactl-etcd", "/%6detrics/hactl-lb", "//metrics/hactl-agent", "/v1/status"} {
		if code, text := get("localhost", path); code == http.StatusOK {
			t.Errorf("%s is not part of the page, but was passed on: %q", path, text)
		}
	}
	servers[0].Close()
	for range 2 {
		if code, text := get("localhost", "/page.css"); code != http.StatusOK || text != "m2 /page.css" {
			t.Errorf("without m1: %d %q", code, text)
		}
	}
	servers[1].Close()
	if code, text := get("localhost", "/"); code != http.StatusBadGateway || !strings.Contains(text, "m1 (") || !strings.Contains(text, "m2 (") {
		t.Errorf("without any: %d %q", code, text)
	}
}
