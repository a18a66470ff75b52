package watchdog

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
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
