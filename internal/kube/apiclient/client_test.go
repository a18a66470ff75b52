package apiclient

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/hactl/hactl/test/must"
)

func serve(t *testing.T, handler http.HandlerFunc) *Client {
	t.Helper()
	s := httptest.NewTLSServer(handler)
	t.Cleanup(s.Close)
	c := must.Get(New(Config{Server: s.URL, CA: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), Token: "secret"}))(t)
	t.Cleanup(c.Close)
	return c
}

func TestDo(t *testing.T) {
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer secret" || r.Method == http.MethodPatch != strings.Contains(r.Header.Get("Content-Type"), "merge-patch") {
			t.Errorf("%s with %v", r.Method, r.Header)
		}
		if r.URL.Path == "/none" {
			http.Error(w, `{"message": "no such thing", "code": 404}`, http.StatusNotFound)
			return
		}
		fmt.Fprint(w, `{"name": "a"}`)
	})
	var out struct{ Name string }
	if err := c.Do(t.Context(), http.MethodPatch, "/a", out, &out); err != nil || out.Name != "a" {
		t.Errorf("%+v, %v", out, err)
	}
	err := c.Do(t.Context(), http.MethodGet, "/none", nil, nil)
	if !Is(err, http.StatusNotFound) || !strings.Contains(err.Error(), "no such thing") {
		t.Errorf("%v", err)
	}
	if _, err := New(Config{Server: "https://a"}); err == nil {
		t.Error("a client without a CA believes anybody")
	}
}

func TestList(t *testing.T) {
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		if q.Get("fieldSelector") != "type=x" || q.Get("limit") == "" {
			t.Errorf("asked for %v", q)
		}
		if q.Get("continue") == "" {
			fmt.Fprint(w, `{"metadata": {"continue": "a b"}, "items": [1, 2]}`)
			return
		}
		fmt.Fprint(w, `{"metadata": {}, "items": [3]}`)
	})
	got, err := List[int](t.Context(), c, "/things", url.Values{"fieldSelector": {"type=x"}})
	if err != nil || !slices.Equal(got, []int{1, 2, 3}) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestWatch(t *testing.T) {
	cut := false
	c := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, `{"type": "ADDED", "object": {"metadata": {"name": "a"}}}`)
		if cut {
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		}
		fmt.Fprintln(w, `{"type": "ERROR", "object": {"message": "too old", "code": 410}}`)
	})
	var seen []string
	each := func(kind watch.EventType, n *corev1.Node) error {
		seen = append(seen, string(kind)+" "+n.Name)
		return nil
	}
	if err := Watch(t.Context(), c, Nodes, nil, each); !Is(err, http.StatusGone) || len(seen) != 1 || seen[0] != "ADDED a" {
		t.Errorf("%v, %v", seen, err)
	}
	// If the connection is closed, the watch ends without an error.
	cut = true
	if err := Watch(t.Context(), c, Nodes, nil, each); err != nil || len(seen) != 2 {
		t.Errorf("%v, %v", seen, err)
	}
	stop := errors.New("stop")
	if err := Watch(t.Context(), c, Nodes, nil, func(watch.EventType, *corev1.Node) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("%v", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := Watch(ended, c, Nodes, nil, each); err == nil {
		t.Error("no error without time")
	}
}

// Neither a page nor a single answer has a limit, and a list survives a compaction in its middle.
func TestLargeList(t *testing.T) {
	node := fmt.Sprintf(`{"name": "n", "labels": %q}`, strings.Repeat("x", 50<<10))
	compacted := false
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		next := "more"
		if r.URL.Query().Has("continue") {
			if next = ""; !compacted {
				compacted = true
				refuse(w, http.StatusGone, "the continue token is too old")
				return
			}
		}
		fmt.Fprintf(w, `{"metadata": {"continue": %q}, "items": [%s]}`, next, strings.Repeat(node+",", pageSize-1)+node)
	})
	got, err := List[struct{ Name string }](t.Context(), c, "/nodes", nil)
	if err != nil || len(got) != 2*pageSize {
		t.Errorf("%d nodes, %v", len(got), err)
	}
}

// refuse answers as an API server does.
func refuse(w http.ResponseWriter, code int, message string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	fmt.Fprintf(w, `{"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": %d, "message": %q}`, code, message)
}

// client-go would repeat the one request, and send the token to wherever the other one leads.
func TestNothingIsRepeatedOrRedirected(t *testing.T) {
	var asked []string
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.URL.Path)
		if r.URL.Path == "/moved" {
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
			return
		}
		w.Header().Set("Retry-After", "1")
		refuse(w, http.StatusTooManyRequests, "busy")
	})
	if err := c.Do(t.Context(), http.MethodPost, "/busy", struct{}{}, nil); err == nil || err.Error() != "the API server answered 429: busy" {
		t.Errorf("%v", err)
	}
	if err := c.Do(t.Context(), http.MethodGet, "/moved", nil, nil); !Is(err, http.StatusFound) {
		t.Errorf("%v", err)
	}
	if !slices.Equal(asked, []string{"/busy", "/moved"}) {
		t.Errorf("asked for %v", asked)
	}
}
