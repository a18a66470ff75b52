package agent

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

func TestAProgramsMetricsArePassedOn(t *testing.T) {
	program := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/metrics" || r.Header.Get("Authorization") != "" || r.Header.Get("Accept") != "text/plain" {
			t.Errorf("the program is asked for %s with %v", r.URL, r.Header)
		}
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		_, _ = io.WriteString(w, "up 1\n")
	}))
	defer program.Close()
	silent := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	_ = silent.Close()
	for _, k := range []struct {
		what, address string
		optional      bool
		code          int
		body          string
	}{
		{"a program that answers", program.Listener.Addr().String(), false, 200, "up 1\n"},
		{"one that should run", silent.Addr().String(), false, 502, "x: "},
		{"one that runs elsewhere", silent.Addr().String(), true, 200, ""},
	} {
		r := httptest.NewRequest(http.MethodGet, "https://m1:9443/metrics/x?secret=1", nil)
		r.Header.Set("Authorization", "Bearer secret")
		r.Header.Set("Accept", "text/plain")
		w := httptest.NewRecorder()
		proxyMetrics(config.MetricsSource{Program: "x", Address: k.address}, nil, k.optional, logging.Discard()).ServeHTTP(w, r)
		if body := w.Body.String(); w.Code != k.code || !strings.HasPrefix(body, k.body) || k.body == "" && body != "" {
			t.Errorf("%s: %d %q, want %d %q", k.what, w.Code, body, k.code, k.body)
		}
	}
}
