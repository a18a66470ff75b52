package standby

import (
	"bytes"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"strings"
)

// leases is the path of the election's requests.
const leases = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"

// proxy is the scheduler's way to the API.
type proxy struct {
	begun  <-chan struct{} // closed when the lease has begun
	api    http.Handler
	caches *caches
}

func (p proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, leases) {
		select {
		case <-p.begun:
			p.caches.catchUp()
			elect(w, r)
		case <-r.Context().Done():
			panic(http.ErrAbortHandler) // to return would answer 200
		}
		return
	}
	begun := false
	select {
	case <-p.begun:
		begun = true
	default:
		if r.Method != http.MethodGet { // refuse, not delay: what was decided before the lease may be wrong during it
			http.Error(w, "podmaster does not hold the lease", http.StatusForbidden)
			return
		}
	}
	p.caches.serve(w, r, begun, p.api)
}

// elect answers so that client-go's election wins and goes on winning: there is no Lease, and each Lease
// that the election writes is accepted.
func elect(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
	_, _ = w.Write(readBody(r))
}

func readBody(r *http.Request) []byte {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	return body
}

// forward returns a handler that sends requests to the API.
//
// When a connection to the API breaks, the handler closes the scheduler's connection. client-go then resumes its watches where they
// were. After an error status, or the reset of an HTTP/2 stream, client-go would list all pods again.
func forward(api http.RoundTripper, errors *log.Logger) http.Handler {
	reverse := &httputil.ReverseProxy{
		Rewrite: func(*httputil.ProxyRequest) {}, Transport: api, ErrorLog: errors,
		ErrorHandler: func(_ http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() == nil {
				errors.Printf("%s %s: %v", r.Method, r.URL.Path, err)
			}
			panic(http.ErrAbortHandler)
		},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// With GetBody, net/http repeats a request that a server which shuts down has declined unseen.
		body := readBody(r)
		r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
		r.Body, _ = r.GetBody()
		reverse.ServeHTTP(w, r)
	})
}
