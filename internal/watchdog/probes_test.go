package watchdog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// A process that does not answer is asked what it is doing; one that answers is not.
func TestOrWorking(t *testing.T) {
	signs := map[string]string{"defrag_inflight": "defragmenting"}
	for name, tc := range map[string]struct {
		silent  bool
		metrics string
		at      string // expected in the *Working
		good    bool
	}{
		"it answers":                     {metrics: "defrag_inflight 1\n", good: true},
		"it is at work":                  {silent: true, metrics: "# HELP defrag_inflight 1\nother 1\ndefrag_inflight 1\n", at: "defragmenting"},
		"it hangs":                       {silent: true, metrics: "defrag_inflight 0\n"},
		"it hangs, and is of an old age": {silent: true, metrics: "other 1\n"},
		"it says what cannot be read":    {silent: true, metrics: "defrag_inflight much\n"},
	} {
		t.Run(name, func(t *testing.T) {
			mux := http.NewServeMux()
			mux.HandleFunc("/livez", func(_ http.ResponseWriter, r *http.Request) {
				if tc.silent {
					<-r.Context().Done()
				}
			})
			mux.HandleFunc("/metrics", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, tc.metrics) })
			s := httptest.NewServer(mux)
			defer s.Close()
			limit := 2 * time.Second // which a hang lasts
			if tc.good || tc.at != "" {
				limit = 12 * time.Second
			}
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			err := OrWorking(HTTP(s.Client(), s.URL+"/livez"), Work(s.Client(), s.URL+"/metrics", signs))(ctx)
			var w *Working
			if working := errors.As(err, &w); (err == nil) != tc.good || working != (tc.at != "") || working && w.At != tc.at {
				t.Errorf("%v", err)
			}
		})
	}
}

func TestHTTPProbe(t *testing.T) {
	answers := map[string]func(http.ResponseWriter){
		"/ok": func(w http.ResponseWriter) { fmt.Fprint(w, "ok") },
		"/failed": func(w http.ResponseWriter) {
			w.WriteHeader(500)
			fmt.Fprint(w, "[+]ping ok\n[-]informer-sync failed: reason withheld\nlivez check failed")
		},
		"/starts":  func(w http.ResponseWriter) { http.Error(w, "[+]ping ok\n[-]poststarthook/a failed", 500) },
		"/stuck":   func(w http.ResponseWriter) { http.Error(w, "[-]log failed\n[-]poststarthook/a failed", 500) },
		"/refused": func(w http.ResponseWriter) { w.WriteHeader(401); fmt.Fprint(w, "Unauthorized\nmore") },
	}
	srv := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { answers[r.URL.Path](w) }))
	defer srv.Close()
	for path, want := range map[string]string{
		"/ok": "", "/failed": "500 Internal Server Error: [-]informer-sync failed: reason withheld", "/refused": "401 Unauthorized: Unauthorized",
		"/starts": "busy: starting: [-]poststarthook/a failed", "/stuck": "[-]poststarthook/a failed",
	} {
		err := HTTP(srv.Client(), srv.URL+path)(t.Context())
		if working := (*Working)(nil); errors.As(err, &working) != (path == "/starts") {
			t.Errorf("%s: %v: only a server that starts is at work", path, err)
		}
		if (err == nil) != (want == "") || (err != nil && !strings.HasSuffix(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
	if err := HTTP(&http.Client{}, srv.URL+"/ok")(t.Context()); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("an unknown authority: %v, want refused", err)
	}
	if err := HTTP(srv.Client(), "://")(t.Context()); err == nil {
		t.Error("a bad URL was probed")
	}
}
